# Nightly backups. They are apart from the cluster's manifests, so that deleting the cluster leaves their volume.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [volume.yaml, job.yaml, shell.yaml]
images:
  - {name: gtstore, newName: gtstore, newTag: latest}
