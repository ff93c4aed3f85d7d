# shellcheck shell=bash
# Sourced by suites.sh. Finds what a suite needs, or installs it: with apt-get, which needs root, or with micromamba into .cache.
source tools/docker.sh
export DEBIAN_FRONTEND=noninteractive
programs=$PWD/.cache/programs

provide() { # need
  has "$1" && return
  install "$1" || return
  hash -r # the shell remembers where it has found an older version
  has "$1"
}

has() { # need
  case $1 in
    root) [ "$(id -u)" = 0 ] ;;
    python) "python$(<.python-version)" -c 'import ensurepip, venv' ;;
    java) type java && at_least 25 "$(javac -version | sed -n 's/^javac //p')" ;;
    mvn) has java && at_least 3.10 "$(mvn -B -v | sed -nE 's/^Apache Maven ([0-9.]+).*/\1/p')" ;;
    blkio) [ -d /sys/fs/cgroup/blkio ] && type losetup mkfs.ext4 ;;
    docker) docker_engine ;;
    kafka) has mvn && integration/kafka/kafka.sh install ;;
    node) type npm && at_least 26 "$(node -p process.versions.node)" ;;
    kubernetes) [ -d /sys/fs/cgroup/memory ] && type kubelet kube-apiserver helm etcd coredns cnitool containerd runc iptables jq ;;
    *) command -v "$1" ;;
  esac
}

at_least() { printf '%s\n' "$1" "$2" | sort -C -V; } # minimum version

debian() { has root && apt-get update -qq && apt-get install -y -qq "$@"; }

conda() { # package program
  PATH=$PATH:$programs/$1/bin
  has "$2" || micromamba create -q -y -p "$programs/$1" -c conda-forge "$1"
}

# newer puts a package before the older version that the machine may have.
newer() { # need package version
  PATH=$programs/$2-$3/bin:$PATH
  has "$1" || micromamba create -q -y -p "$programs/$2-$3" -c conda-forge "$2=$3"
}

# Neither Debian nor conda-forge has Maven 3.10, so it comes from its makers.
maven() {
  local version=3.10.3 archive=$programs/maven.tar.gz
  local sha512=7d3df2acfb4fd2a6e0e2bd19509e336484cc7c205e6c26bdba4cf5656a6513ee64d97e8de0350eb484b8e905c9b4b0058b9a14086293fed788599b593a3c16ff
  PATH=$programs/apache-maven-$version/bin:$PATH
  has mvn && return
  curl -fsS --create-dirs -o "$archive" \
    "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$version/apache-maven-$version-bin.tar.gz" &&
    sha512sum -c <<<"$sha512  $archive" && tar -xzf "$archive" -C "$programs" && rm "$archive"
}

# The version is one whose kubelet works with cgroup v1 and Debian's containerd.
kubernetes() {
  PATH=$programs/kubernetes/bin:$PATH
  type containerd runc iptables jq || debian containerd runc iptables jq || return
  has kubernetes || micromamba create -q -y -p "$programs/kubernetes" -c conda-forge \
    kubernetes-{server,node,client}=1.34 kubernetes-helm etcd coredns cni-plugins
}

install() { # need
  case $1 in
    kcat | chromium | chromium-headless-shell) debian "$1" ;;
    cc) debian build-essential ;;
    nft) debian nftables ;;
    mkfs.xfs) debian xfsprogs ;;
    ip) debian iproute2 ;;
    python) newer python python "$(<.python-version)" ;;
    java) newer java openjdk 25 && export JAVA_HOME=$programs/openjdk-25/lib/jvm ;; # Maven prefers JAVA_HOME to PATH
    mvn) provide java && maven ;;
    kafka) provide mvn ;;
    docker) debian docker.io ;;
    prometheus) conda "$1" "$1" ;;
    node) newer node nodejs 26 ;;
    minio) conda minio-server "$1" ;;
    weed) conda seaweedfs "$1" ;;
    kubernetes) kubernetes ;;
    *) return 1 ;;
  esac
}
