# Build the image in a clone:
#
#	docker build --tag outbox .
ARG GO_IMAGE=golang:1.27

# Go compiles for any platform, so this stage needs no emulation. Only BuildKit sets the
# platforms' variables; the classic builder builds for its own machine.
FROM --platform=${BUILDPLATFORM:-linux} ${GO_IMAGE} AS build
ARG GOPROXY
ARG TARGETARCH
ARG TARGETPLATFORM
WORKDIR /src
COPY . .
# A release's context has finished programs instead of the source, so that the image and the
# archives hold the same bytes. The flags are those of .goreleaser.yaml.
RUN if [ -f go.mod ]; then \
		CGO_ENABLED=0 GOARCH=$TARGETARCH go build -tags timetzdata -trimpath -ldflags '-s -w' -o /outbox ./cmd/outbox; \
	else \
		cp "./$TARGETPLATFORM/outbox" /outbox; \
	fi

# The image has no shell and no libraries. The program writes nowhere, so the root may be
# read-only. It runs as process 1, and SIGTERM stops a relay gracefully.
FROM scratch
COPY LICENSE /LICENSE
COPY --from=build /outbox /usr/bin/outbox
USER 65532:65532
EXPOSE 9464
ENTRYPOINT ["/usr/bin/outbox"]
CMD ["help"]
