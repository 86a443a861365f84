#!/usr/bin/env bash
# Runs the commands of docs/kubernetes.md, as they are printed, on a real Kubernetes of one machine. Meanwhile a client
# writes through the Service and retries once. No write may fail, and none that was acknowledged may be lost.
#
#   tools/package/check-kubernetes.sh [--keep DIR] NEW OLD [STEP...]
#
# NEW and OLD are directories with the gtstore of this checkout and of 0.2.0. All steps take about half an hour:
#
#   upgrade   a new cluster of 0.2.0, with its manifests from git, is upgraded
#   laptop    a new cluster from the overlay
#   start     a new cluster. The following steps use the cluster that the last of these three has made
#   console   the web console, the Service's names, and getting files out
#   volume    a node's volume is deleted, and another node is evicted as soon as that is allowed
#   manager   the same for a manager
#   scale     a sixth node joins and leaves
#   restart   a rolling restart
#   restore   the backup job runs, the cluster is deleted, and a new one is filled from the backup
#
# With --keep, Kubernetes goes on running in DIR for the next call. `check-kubernetes/cluster.sh DIR run kubectl ...`
# looks into it, and `check-kubernetes/cluster.sh DIR down` stops it. It changes no kernel setting of the machine, and
# pulls no image.
#
# It needs root, and on the PATH: Kubernetes 1.34 (kube-apiserver, kube-controller-manager, kube-scheduler, kubelet,
# kube-proxy, kubectl), etcd, coredns, containerd, runc, iptables, ip, openssl, jq, curl, python3 and strip. conda-forge
# has kubernetes-server, kubernetes-node, kubernetes-client, etcd and coredns, and Debian has the rest. The CNI plugins,
# Debian's containernetworking-plugins, must be in $CNI_PATH, by default /usr/lib/cni.
set -euo pipefail
# shellcheck source=tools/package/common.sh
. "$(dirname "$0")/common.sh"
# shellcheck source=tools/package/check-kubernetes/images.sh
. "$package/check-kubernetes/images.sh"
old_release=fe159f84
all_steps=(upgrade laptop start console volume manager scale restart restore)

state=$work/state
if [ "${1-}" = --keep ] && [ $# -ge 2 ]; then state=$(realpath -m "$2") && shift 2; fi
case ${1:--}:${2:--} in -* | *:-*) usage ;; esac
new=$(programs_in "$1" gtstore)
old=$(programs_in "$2" gtstore)
steps=("${@:3}")
[ $# -gt 2 ] || steps=("${all_steps[@]}")
for step in "${steps[@]}"; do [[ " ${all_steps[*]} " == *" $step "* ]] || usage; done
need jq curl python3 git

# Outside, start Kubernetes, and run this script again in its network. So no other Kubernetes is ever touched.
if [ "${KUBECONFIG-}" != "$state/etc/kubeconfig" ] || ! ip link show pods >/dev/null 2>&1; then
  cluster=("$package/check-kubernetes/cluster.sh" "$state")
  [ "$state" != "$work/state" ] || trap '"${cluster[@]}" down; rm -rf "$work"' EXIT
  "${cluster[@]}" up
  "${cluster[@]}" run "$0" --keep "$state" "$new" "$old" "${steps[@]}"
  exit
fi

unset "${!GTSTORE_@}"
export PATH=$new:$PATH GTSTORE_CONFIG=$work/none
manifests=tools/package/kubernetes
writer=''
forwarder=''

finish() {
  local code=$? process
  for process in $writer $forwarder; do kill "$process" 2>/dev/null || true; done
  if [ $code != 0 ]; then
    kubectl get pods -o wide || true
    kubectl events --types Warning | tail -n 15 || true
    admin health || true
  fi
  rm -rf "$work"
}
trap finish EXIT

admin() { kubectl exec -c manager gtstore-manager-0 -- gtstore "$@"; }

# await WHAT COMMAND...: repeats a command until it succeeds, for at most five minutes.
await() {
  local until=$((SECONDS + 300))
  until "${@:2}" >"$work/said" 2>&1; do
    [ $SECONDS -lt $until ] || fail "waited in vain for $1: $(cat "$work/said")"
    sleep 1
  done
}

# printed HEADING [NUMBER]: the commands in the first or a later block under that heading of the manual.
printed() {
  awk -v heading="## $1" -v wanted="${2:-1}" '
    /^## / { block = 0; is_here = $0 == heading }
    /^```/ { is_open = !is_open; block += is_open; next }
    is_here && is_open && block == wanted { sub(/^\$ /, ""); print }' "$project/docs/kubernetes.md" | grep .
}

# run_commands: runs the commands on standard input, and shows each as it is typed.
run_commands() {
  local commands
  commands=$(cat)
  [ -n "$commands" ] || fail "the manual lacks a block of commands"
  timeout --foreground 10m bash -evo pipefail -c "$commands" </dev/null || fail "a command of the manual has failed"
}

recipe() { printed "$@" | run_commands; }

# use_manifests TAG: copies the manifests of the old or new release, and edits them as a user would. The nodes request
# less CPU time, so that a small machine will do.
use_manifests() {
  rm -rf tools
  case $1 in
    old) git -C "$project" archive $old_release $manifests | tar -x ;;
    new) mkdir -p tools/package && cp -r "$package"/kubernetes{,-laptop} tools/package ;;
  esac
  find tools -name kustomization.yaml -exec \
    sed -i "s|newName: gtstore, newTag: latest|newName: localhost/gtstore, newTag: $1|" {} +
  sed -i 's/cpu: 500m/cpu: 100m/' $manifests/nodes.yaml
}

# Stands in for a provisioner: keeps twelve empty directories available as volumes.
add_volumes() {
  local available name
  available=$(kubectl get pv -o json | jq '[.items[] | select(.spec.claimRef == null)] | length')
  {
    echo '{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner,
      metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}},
      volumeBindingMode: WaitForFirstConsumer}'
    for ((; available < 12; available++)); do
      name=volume-$(openssl rand -hex 4)
      mkdir -p "/var/lib/volumes/$name"
      echo "---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: $name}, spec: {storageClassName: local,
  capacity: {storage: 100Gi}, accessModes: [ReadWriteOnce], local: {path: /var/lib/volumes/$name},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}}}"
    done
  } | sed '1i ---' | kubectl apply -f - >/dev/null
}

# Deletes the last cluster, with its volumes and the files of its user.
clear_namespace() {
  kubectl delete namespace shop --ignore-not-found
  kubectl create namespace shop
  rm -rf tls login journal
  add_volumes
}

# has_members COUNT: whether the cluster has just so many nodes, all up, and no sector moves.
has_members() {
  admin status -o json | jq -e --argjson count "$1" \
    '.moving == 0 and ([.nodes[].state] | debug | length == $count and all(. == "UN"))'
}

# Waits until all pods are ready, and are the cluster's members.
settle() {
  local set
  for set in gtstore gtstore-manager; do kubectl rollout status statefulset/$set --timeout 5m >/dev/null; done
  await "the members to settle" has_members "$(kubectl get statefulset/gtstore -o 'jsonpath={.spec.replicas}')"
}

add_writer() {
  settle
  admin keyspace create strong --strong
  admin user add writer --read '*' --write '*' --no-password
  admin token create writer >login
  await "the writer's login" service_answers gtstore.shop.svc '/v1/keys?keyspace=strong'
}

service_address() { kubectl get service/gtstore -o 'jsonpath={.spec.clusterIP}'; }

# service_answers NAME PATH
service_answers() {
  curl -fsS -m 10 --cacert tls/ca.pem -H "Authorization: Bearer $(cat login)" \
    --resolve "$1:8401:$(service_address)" "https://$1:8401$2"
}

# client write|verify: replaces this shell with the client.
client() {
  GTSTORE_TOKEN=$(cat login) exec "$package/check-kubernetes/writer.py" "$1" "$(service_address)" gtstore.shop.svc \
    tls/ca.pem journal
}

has_written() { [ "$(wc -l <journal)" -ge "$1" ]; }

# writing COMMAND...: runs a command while the client writes, and then verifies all that it has ever written.
writing() {
  touch journal
  client write &
  writer=$!
  await "the client's first writes" has_written $(($(wc -l <journal) + 40))
  "$@"
  settle
  await "the client's last writes" has_written $(($(wc -l <journal) + 40))
  kill "$writer"
  local code=0
  wait "$writer" || code=$?
  writer=
  (client verify) || fail "acknowledged writes are lost"
  [ $code = 0 ] || fail "writes have failed"
}

evict() {
  echo "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$1\"}}" |
    kubectl create --raw "/api/v1/namespaces/shop/pods/$1/eviction" -f -
}

uid_of() { kubectl get pod "$1" -o 'jsonpath={.metadata.uid}'; }
is_other_than() { local uid && uid=$(uid_of "$1") && [ "$uid" != "$2" ]; }

# lose_volume POD OTHER: deletes a pod's volume, and evicts another pod at the first moment that its budget allows.
lose_volume() {
  local other
  other=$(uid_of "$2")
  printed 'Replace a volume' | sed "s/gtstore-2/$1/" | run_commands
  ! evict "$2" 2>"$work/said" || fail "$2 was evicted while $1 was away"
  grep -q 'disruption budget' "$work/said" || fail "$(cat "$work/said")"
  await "the eviction of $2" evict "$2"
  echo "$(date +%T) $2 is evicted"
  await "a new $2" is_other_than "$2" "$other"
}

set_count() { sed -i "s/count: [0-9]*/count: $1/" $manifests/kustomization.yaml; }

grow_and_shrink() {
  set_count 6
  recipe 'Add and remove nodes'
  await "six members" has_members 6
  recipe 'Add and remove nodes' 2
  set_count 5
  recipe 'Add and remove nodes' 3
}

upgrade() {
  recipe Upgrade
  recipe Upgrade 2
  recipe Upgrade 3
}

step_upgrade() {
  clear_namespace
  use_manifests old
  "$old/gtstore" certs init tls >/dev/null
  kubectl create secret generic gtstore-ca --from-file=tls/ca.pem --from-file=tls/ca-key.pem
  kubectl apply -k $manifests
  # The managers of 0.2.0 are ready before they can invite.
  await "the managers" admin user list
  admin certs invite nodes 5 >invitation
  kubectl create secret generic gtstore-invitation --from-file=nodes=invitation
  add_writer
  # Its nodes are ready before they reach each other.
  await "health to be well" admin health
  use_manifests new
  writing upgrade
  await "the Service's full name" service_answers gtstore.shop.svc.cluster.local /readyz
  writing lose_volume gtstore-2 gtstore-3
}

step_laptop() {
  clear_namespace
  printed 'First start' | sed "s|^kubectl apply .*|$(printed 'On a laptop')|" | run_commands
  add_writer
  writing await "health to be well" admin health
}

step_start() {
  clear_namespace
  recipe 'First start'
  add_writer
  writing true
}

step_console() {
  local name login
  for name in gtstore{,.shop{,.svc{,.cluster.local}}}; do service_answers "$name" /readyz >/dev/null; done
  login=$(printed 'Open the web console' | sed -n 1p | run_commands)
  bash -c "exec $(printed 'Open the web console' | sed -n 2p)" &
  forwarder=$!
  await "the web console" curl -fsS --cacert tls/ca.pem https://localhost:8400/
  curl -fsS --cacert tls/ca.pem -H "Authorization: Bearer $login" https://localhost:8400/v1/access/users | grep writer
  kill "$forwarder"
  forwarder=
  recipe 'Get files out'
  jq -e 'length > 0' report.json
}

step_volume() { writing lose_volume gtstore-2 gtstore-1; }
step_manager() { writing lose_volume gtstore-manager-2 gtstore-manager-1; }
step_scale() { writing grow_and_shrink; }
step_restart() { writing recipe 'Restart and drain'; }

step_restore() {
  recipe 'Back up'
  recipe 'Back up' 2
  recipe Restore
  add_volumes
  recipe 'First start'
  recipe 'Back up'
  recipe Restore 2
  await "the restored login" service_answers gtstore.shop.svc '/v1/keys?keyspace=strong'
  (client verify) || fail "the restore lacks acknowledged writes"
}

import_pause
import_programs new "$new"
import_programs old "$old"
# The user's directory outlasts this call, and ends with Kubernetes.
mkdir -p /var/lib/user
cd /var/lib/user
for step in "${steps[@]}"; do
  echo "== $(date +%T) $step"
  case $step in upgrade | laptop | start) ;; *) [ -s login ] || fail "the step $step needs the step start first" ;; esac
  use_manifests new
  add_volumes
  "step_$step"
done
echo "== $(date +%T) all is well"
