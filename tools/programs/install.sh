# shellcheck shell=bash
# Installs other people's programs, each release in a folder of its own. It needs no root, and starts no service.
# The caller sets `root` and `store`, and defines `fetch VERSION`, which fills $prefix with the functions below.

prefix=''

die() {
  echo "error: $*" >&2
  exit 2
}

need() { command -v "$1" >/dev/null || die "cannot find $1: install it, and add its directory to PATH"; }

# Builds the simulator unless SIM names one, and makes that path absolute.
find_simulator() {
  if [[ -z ${SIM-} ]]; then
    (cd "${root:?}" && cargo build --release --locked -p sim --target-dir target) || die "cannot build the simulator"
    SIM=$root/target/release/sim
  fi
  need "$SIM"
  SIM=$(realpath "$(command -v "$SIM")")
}

# install_release NAME VERSION sets `prefix`, and calls `fetch` unless the release is there.
install_release() {
  prefix=${store:?}/$1-$2
  [[ ! -e $prefix/installed ]] || return 0
  echo "installing $1 $2" >&2
  rm -rf "$prefix"
  mkdir -p "$store"
  fetch "$2" >&2
  touch "$prefix/installed"
}

# from_conda PACKAGE VERSION
from_conda() {
  need micromamba
  micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge "$1=$2" || die "cannot install $1 $2 from conda-forge"
}

# from_debian PACKAGE VERSION [ARGUMENT...] only unpacks. The arguments are further packages, or options of apt-get.
from_debian() (
  need apt-get
  mkdir -p "$prefix"
  cd "$prefix" || exit
  apt-get download -qq "$1=$2*" "${@:3}" || die "$1 $2 is not in the package lists: this needs Debian 12, and apt-get update"
  for package in ./*.deb; do dpkg-deb --extract "$package" .; done
  ln -s usr/bin bin
)

# from_debian_13 PACKAGE VERSION asks the machine's mirror, but leaves the machine's package lists as they are.
from_debian_13() {
  need apt-get
  local apt=$prefix/apt mirror
  local options=(-o "Dir::Etc::SourceList=$apt/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$apt/lists" -o "Dir::Cache=$apt")
  mirror=$(apt-get indextargets --format "\$(REPO_URI)" 'Label: Debian' | sed -n 1p)
  [[ -n $mirror ]] || die "$1 $2 needs a mirror of Debian: run apt-get update"
  mkdir -p "$apt/lists"
  echo "deb [target=Packages signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >"$apt/sources.list"
  apt-get update -qq "${options[@]}"
  from_debian "$1" "$2" "${options[@]}"
  rm -r "$apt"
}

# from_pypi PACKAGE VERSION, into $prefix/python.
from_pypi() {
  need python3
  python3 -m pip install --quiet --disable-pip-version-check --root-user-action ignore --only-binary :all: \
    --target "$prefix/python" "$1==$2"
}

# from_npm PACKAGE VERSION, into $prefix/node_modules.
from_npm() {
  need npm
  npm install --prefix "$prefix" --ignore-scripts --no-audit --no-fund --loglevel error "$1@$2"
}
