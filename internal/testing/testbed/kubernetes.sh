# Turns a host of the bed into a one-node Kubernetes, prints "node is ready", and keeps running.
# It needs NODE_IP, CLUSTER_DOMAIN, a new cgroup name in CGROUP, and the pods' sandbox image in /root/pause.tar.
# The node must change nothing outside the host: its cgroups are a subtree, and global kernel settings are read-only.
set -euo pipefail
pki=/etc/kubernetes/pki
mkdir -p /root/node
cd /root/node

# Everything below the new cgroups belongs to the node. After a new cgroup namespace, they appear as the roots.
if [ -z "${HAS_CGROUP_NAMESPACE:-}" ]; then
	if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
		echo "/sys/fs/cgroup/$CGROUP" > cgroups # A cgroup with processes, such as the test's, cannot delegate controllers.
	else
		while IFS=: read -r _ controllers own; do
			controllers=${controllers#name=}
			hierarchy=/sys/fs/cgroup/${controllers:-unified}
			[ ! -d "$hierarchy" ] || echo "$hierarchy${own%/}/$CGROUP"
		done < /proc/self/cgroup > cgroups
	fi
	for dir in $(cat cgroups); do
		mkdir "$dir"
		case $dir in
		/sys/fs/cgroup/cpuset/*) cp "$dir"/../cpuset.{cpus,mems} "$dir" ;;
		/sys/fs/cgroup/cpu[/,]*) echo 8192 > "$dir/cpu.shares" ;; # By default, the whole node would weigh as much as one process.
		esac
		echo $$ > "$dir/cgroup.procs"
	done
	HAS_CGROUP_NAMESPACE=1 exec unshare --cgroup bash "$0"
fi

mount_cgroups() {
	local controllers name
	umount --lazy /sys/fs/cgroup
	if [ "$(wc -l < cgroups)" = 1 ]; then
		mount -t cgroup2 cgroup2 /sys/fs/cgroup
		mkdir /sys/fs/cgroup/node
		echo $$ > /sys/fs/cgroup/node/cgroup.procs
		echo +cpu +cpuset +memory +pids > /sys/fs/cgroup/cgroup.subtree_control
		return
	fi
	mount -t tmpfs -o mode=755 cgroups /sys/fs/cgroup
	for controllers in $(cut -d: -f2 /proc/self/cgroup); do
		name=${controllers#name=}
		grep -q "^/sys/fs/cgroup/$name/" cgroups || continue
		mkdir "/sys/fs/cgroup/$name"
		mount -t cgroup -o "$controllers" cgroup "/sys/fs/cgroup/$name"
	done
}

# The kubelet insists on these values. It reads them from plain files.
protect_kernel_settings() {
	local setting value
	mount --bind /proc/sys /proc/sys
	mount --bind /proc/sys/net /proc/sys/net
	mount -o remount,bind,ro /proc/sys
	while read -r setting value; do
		echo "$value" > "/run/${setting##*/}"
		mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
	done <<- END
		kernel/keys/root_maxbytes 25000000
		kernel/keys/root_maxkeys 1000000
		kernel/panic 10
		kernel/panic_on_oops 1
		vm/overcommit_memory 1
		vm/panic_on_oom 0
	END
}

set_up_network() {
	ip link add pods address 02:00:00:00:01:01 up type bridge # With its own address, it keeps it while pods come and go.
	echo 1 | tee /proc/sys/net/{ipv4/ip_forward,bridge/bridge-nf-call-iptables} > /dev/null
	printf '%s\n' "nameserver $NODE_IP" "search svc.$CLUSTER_DOMAIN $CLUSTER_DOMAIN" "options ndots:5" > /etc/resolv.conf
	rm -rf /etc/cni /etc/kubernetes
	mkdir -p /etc/cni/net.d
	cat > /etc/cni/net.d/pods.conflist <<- END
		{"cniVersion": "1.0.0", "name": "pods", "plugins": [{
			"type": "bridge", "bridge": "pods", "isDefaultGateway": true, "hairpinMode": true,
			"ipam": {"type": "host-local", "subnet": "10.88.0.0/24"}
		}]}
	END
}

start() { "$@" &> "$1.log" & }
await() { until "$@" &> /dev/null; do sleep 0.5; done; }

start_control_plane() {
	cat > kubeadm.yaml <<- END
		apiVersion: kubeadm.k8s.io/v1beta4
		kind: InitConfiguration
		localAPIEndpoint: {advertiseAddress: $NODE_IP}
		---
		apiVersion: kubeadm.k8s.io/v1beta4
		kind: ClusterConfiguration
		kubernetesVersion: v1.34.0
		encryptionAlgorithm: ECDSA-P256
	END
	kubeadm init phase certs all --config kubeadm.yaml > /dev/null
	kubeadm init phase kubeconfig all --config kubeadm.yaml > /dev/null
	install -D -m 600 /etc/kubernetes/super-admin.conf /root/.kube/config
	start etcd --data-dir /var/lib/etcd --logger zap
	start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$NODE_IP" \
		--service-cluster-ip-range 10.96.0.0/12 --authorization-mode Node,RBAC --client-ca-file $pki/ca.crt \
		--tls-cert-file $pki/apiserver.crt --tls-private-key-file $pki/apiserver.key \
		--service-account-issuer https://kubernetes.default.svc \
		--service-account-key-file $pki/sa.pub --service-account-signing-key-file $pki/sa.key \
		--kubelet-client-certificate $pki/apiserver-kubelet-client.crt --kubelet-client-key $pki/apiserver-kubelet-client.key
	await kubectl get --raw /readyz
	kubectl create clusterrolebinding exec-and-logs --clusterrole system:kubelet-api-admin --user kube-apiserver-kubelet-client
	start kube-scheduler --kubeconfig /root/.kube/config --leader-elect=false
	start kube-controller-manager --kubeconfig /root/.kube/config --leader-elect=false \
		--root-ca-file $pki/ca.crt --service-account-private-key-file $pki/sa.key
}

# The OOM scores stay as they are, because lowering one needs a capability that containers often lack.
start_kubelet() {
	cat > containerd.toml <<- END
		version = 2
		disabled_plugins = ["io.containerd.snapshotter.v1.aufs"] # would load a kernel module
		[plugins."io.containerd.grpc.v1.cri"]
		cni.bin_dir = "/usr/lib/cni"
		disable_apparmor = true
		restrict_oom_score_adj = true
		sandbox_image = "pause:test"
	END
	start containerd --config containerd.toml
	await ctr version
	ctr --namespace k8s.io images import /root/pause.tar
	cat > kubelet.yaml <<- END
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		authentication: {x509: {clientCAFile: $pki/ca.crt}}
		clusterDNS: [$NODE_IP]
		clusterDomain: $CLUSTER_DOMAIN
		evictionHard: {memory.available: 50Mi}
		failSwapOn: false
		imageGCHighThresholdPercent: 100
		oomScoreAdj: 0
		protectKernelDefaults: true
		resolvConf: ""
	END
	start kubelet --config kubelet.yaml --kubeconfig /etc/kubernetes/kubelet.conf --node-ip "$NODE_IP"
	await kubectl get node "$HOSTNAME"
	start kube-proxy --kubeconfig /root/.kube/config --oom-score-adj 0 --conntrack-max-per-core 0 --conntrack-min 0
}

# Like most clusters, the node caches answers and denials. Other names do not exist, so no image can be pulled.
start_dns() {
	cat > Corefile <<- END
		$CLUSTER_DOMAIN {
			cache 30
			kubernetes {
				kubeconfig /root/.kube/config
			}
		}
		. {
			template ANY ANY {
				rcode NXDOMAIN
			}
		}
	END
	start coredns -conf Corefile
}

mount_cgroups
protect_kernel_settings
mount --make-rshared / # for the pods' volumes; the host's mounts have no peers outside it
set_up_network
start_control_plane
start_kubelet
start_dns
await kubectl wait --for condition=Ready "node/$HOSTNAME"
await kubectl get serviceaccount default
await getent hosts "kubernetes.default.svc.$CLUSTER_DOMAIN"
await kubectl --server https://10.96.0.1 get --raw /readyz
echo "node is ready"
wait
