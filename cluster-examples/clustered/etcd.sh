set -eu
self=$(hostname)
state=new
ask() { etcdctl --endpoints etcd-1:2379,etcd-2:2379,etcd-3:2379 "$@"; }

# A member without data must not vote as the one that it was, so it joins as a new one.
if [ ! -d /data/member/wal ] && members=$(ask member list 2>/dev/null); then
  state=existing
  former=$(echo "$members" | grep "//$self:2379" | cut -d, -f1)
  [ -z "$former" ] || ask member remove "$former"
  until ask member list | grep -q "//$self:2380"; do
    ask member add "$self" --peer-urls "http://$self:2380" || sleep 1
  done
fi

exec etcd --name "$self" --data-dir /data --pre-vote \
  --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls "http://$self:2380" \
  --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls "http://$self:2379" \
  --initial-cluster etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380 \
  --initial-cluster-state "$state"
