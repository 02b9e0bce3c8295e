# Create the secrets, then run: kubectl apply --kustomize deploy/kubernetes
# Set newName to the image that you built, and newTag to a version, not a moving tag.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - migrate.yaml
  - relay.yaml
images:
  - name: ghcr.io/outbox-suite/outbox
    newName: ghcr.io/outbox-suite/outbox
    newTag: latest
