# Further functions for the machine of the pages on Docker and Kubernetes. WORK is a directory on a disk.

docker() { /usr/bin/docker "$@"; }

# start_engine: an engine whose containers have the addresses 10.1.0.N.
start_engine() {
  echo {} > /run/daemon.json
  PATH=/usr/sbin:/usr/bin dockerd --config-file /run/daemon.json --iptables=false --ip6tables=false --bip 10.1.0.1/24 \
    --data-root "$WORK/docker" > /run/dockerd.log 2>&1 &
  ENGINE_PID=$!
  await_line /run/dockerd.log 'API listen on'
}

# import_base NAME: an image with this machine's Node, npm and BusyBox. Its npm installs from the cache $WORK/cache.
import_base() {
  local root=$WORK/base node command
  node=$(command -v node)
  mkdir -p "$root"/{bin,etc,usr/bin,root}
  cp --parents --dereference $(ldd "$node" | grep -oP '/\S+(?= \()') "$root"
  cp --dereference "$node" /bin/busybox "$root/bin"
  for command in sh chown mkdir rm uname; do ln -s busybox "$root/bin/$command"; done
  ln -s /bin/busybox "$root/usr/bin/env"
  cp -r --dereference "$(dirname "$(realpath "$(command -v npm)")")/.." "$root/npm"
  ln -s /npm/bin/npm-cli.js "$root/bin/npm"
  mv "$WORK/cache" "$root/cache"
  echo 'multi on' > "$root/etc/host.conf"
  tar -c -C "$root" . | docker import --change 'ENV PATH=/bin npm_config_offline=true npm_config_cache=/cache' - "$1"
}

# start_kubernetes: an API server with the issuer that kubeadm sets.
start_kubernetes() {
  local at=/etc/ssl/private name=kubernetes.default.svc.cluster.local
  certify kubernetes "DNS:$name,IP:10.0.0.1"
  openssl genrsa -out $at/accounts.key 2048
  echo admin,admin,1,system:masters > $at/users.csv
  etcd --data-dir /run/etcd > /run/etcd.log 2>&1 &
  kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.0.0.1 --secure-port 443 \
    --tls-cert-file $at/kubernetes.pem --tls-private-key-file $at/kubernetes.key \
    --service-account-issuer https://$name --service-cluster-ip-range 10.2.0.0/24 \
    --service-account-key-file $at/accounts.key --service-account-signing-key-file $at/accounts.key \
    --authorization-mode RBAC --token-auth-file $at/users.csv > /run/kubernetes.log 2>&1 &
  kubectl config set-cluster test --server https://10.0.0.1 --certificate-authority $at/ca.pem
  kubectl config set-credentials admin --token admin
  kubectl config set-context test --cluster test --user admin
  kubectl config use-context test
  until kubectl get --raw /readyz; do sleep 0.5; done
}

# Docker answers the three commands that need a kubelet. The containers of a deployment are NAME-0, NAME-1 and so on.
kubectl() {
  case "$1 $3" in
    '-n rollout') node "$REPOSITORY/manager/test/peers/support/run-deployment.mjs" "$2" "${5#deploy/}" ;;
    '-n exec') docker exec "$4" "${5#deploy/}-0" "${@:7}" ;;
    '-n logs') docker logs "$4" "${5#deploy/}-0" ;;
    *) command kubectl --warnings-as-errors "$@" ;;
  esac
}
