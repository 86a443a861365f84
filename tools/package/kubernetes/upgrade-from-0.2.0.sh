#!/usr/bin/env bash
# Applies these manifests to a cluster of 0.2.0, and takes each node's pod out of the Service before it is replaced.
#
#   tools/package/kubernetes/upgrade-from-0.2.0.sh
#
# The pods of 0.2.0 have no preStop hook. They stop while the Service still sends them new connections, which then hang
# until their timeout, so a client's retry can fail too. The script uses kubectl's current namespace. If it is
# interrupted, the remaining nodes keep their release until it is run again.
set -euo pipefail
[ $# = 0 ] || { sed -n '2,8s/^# \{0,1\}//p' "$0" && exit 2; }

nodes=app.kubernetes.io/name=gtstore,app.kubernetes.io/component=node
# How long a change of the Service is given to reach every host, as in the preStop hook of nodes.yaml.
drain_seconds=5

# select_serving JSON: sets the value of the label `serving` that the Service's pods must have. null means any.
select_serving() { kubectl patch service/gtstore -p "{\"spec\": {\"selector\": {\"serving\": $1}}}"; }

# update_from NUMBER: lets Kubernetes replace only the pods from this number on.
update_from() {
  kubectl patch statefulset/gtstore -p "{\"spec\": {\"updateStrategy\": {\"rollingUpdate\": {\"partition\": $1}}}}"
}

restore_service() { select_serving null && kubectl label pods -l $nodes serving-; }

count=$(kubectl get statefulset/gtstore -o 'jsonpath={.spec.replicas}')
update_from "$count"
kubectl apply -k "$(dirname "$0")"
kubectl rollout status statefulset/gtstore-manager

trap restore_service EXIT
kubectl label --overwrite pods -l $nodes serving=yes
select_serving '"yes"'
for ((number = count - 1; number >= 0; number--)); do
  kubectl label pod "gtstore-$number" serving-
  sleep $drain_seconds
  update_from $number
  kubectl rollout status statefulset/gtstore
  kubectl label --overwrite pod "gtstore-$number" serving=yes
done
