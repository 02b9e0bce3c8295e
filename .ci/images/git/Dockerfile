# Debian with git, to which ../golang adds Go.
ARG BASE
FROM ${BASE}
# A mirror's index may be older than its stated validity.
RUN apt-get -o Acquire::Check-Valid-Until=false update \
	&& apt-get install --yes --no-install-recommends git \
	&& rm -rf /var/lib/apt/lists/*
