# A secure cluster of three managers and five nodes. docs/deploy.md has the steps.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [manager.yaml, nodes.yaml]
images:
  # Set these to where you have pushed the image.
  - {name: gtstore, newName: gtstore, newTag: latest}
