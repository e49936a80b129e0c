# Checks of what a user gets: a fresh clone, and installations from a tarball and from git.
# shellcheck shell=bash disable=SC2154

# What somebody sees who has just cloned this: an ordinary user with the oldest version of Node, nothing installed, nothing in npm's cache.
as_a_newcomer() {
  local home="$work/newcomer"
  if [ ! -d "$home" ]; then
    mkdir -p "$home/clone" || return
    git archive HEAD | tar -x -C "$home/clone" || return
    chown -R nobody: "$home" || return
  fi
  local user=(setpriv --reuid=nobody --regid="$(id -g nobody)" --clear-groups
    env -i HOME="$home" PATH="$work/node/$OLDEST/bin:$(dirname "$(command -v node)"):/usr/bin:/bin" NO_COLOR=1 npm_config_loglevel=error)
  local name
  for name in npm_config_registry npm_config_cafile NODE_EXTRA_CA_CERTS https_proxy no_proxy; do
    if [ -n "${!name:-}" ]; then user+=("$name=${!name}"); fi
  done
  cd "$home/clone" && "${user[@]}" "$@"
}

# What a user of the packages gets: `leastwise` from a tarball and from a git URL, each in an empty project.
installs() {
  local way specifier
  git clone -q . "$work/source" || return
  for way in tarball git; do
    if [ "$way" = git ]; then specifier="git+file://$work/source"; else specifier="$PWD/leastwise-$(node -p 'require("./package.json").version').tgz"; fi
    mkdir "$work/$way" || return
    echo '{"private":true}' >"$work/$way/package.json"
    (cd "$work/$way" && npm install --no-audit --no-fund "$specifier") || return
  done
}

# Runs one example and the command in each of these projects. `check:packages` runs the other examples.
use_installs() {
  local way
  for way in tarball git; do
    cp examples/programs/job-runner.mjs "$work/$way" || return
    (cd "$work/$way" && node job-runner.mjs "$(mktemp -d)") || return
    "$work/$way/node_modules/.bin/leastwise" help >/dev/null || return
    echo "installs: from a $way"
  done
  node tools/check-alone.mjs
}

# Only root can become another user.
on_oldest() { if [ "$(id -u)" -eq 0 ]; then as_a_newcomer "$@"; else on_node "$OLDEST" "$@"; fi; }
