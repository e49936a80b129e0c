import { spawnSync } from 'node:child_process'
import { accessSync, constants } from 'node:fs'
import { delimiter, join } from 'node:path'
import { describe } from 'vitest'

/** Programs that a test of a real peer asks for, and the Debian package each one comes from. */
const PACKAGES = {
  age: 'age',
  'age-keygen': 'age',
  busybox: 'busybox-static',
  caddy: 'caddy',
  certtool: 'gnutls-bin',
  certutil: 'libnss3-tools',
  cfssl: 'golang-cfssl',
  chromium: 'chromium',
  curl: 'curl',
  docker: 'docker.io',
  dockerd: 'docker.io',
  'docker-registry': 'docker-registry',
  dropbear: 'dropbear-bin',
  etcd: 'etcd-server',
  etcdctl: 'etcd-client',
  faketime: 'faketime',
  gcc: 'gcc',
  git: 'git',
  haproxy: 'haproxy',
  initdb: 'postgresql-15',
  inotifywait: 'inotify-tools',
  ip: 'iproute2',
  jq: 'jq',
  keytool: 'openjdk-17-jre-headless',
  mariadb: 'mariadb-client-core',
  mariadbd: 'mariadb-server-core',
  mosquitto: 'mosquitto',
  'nats-server': 'nats-server',
  nginx: 'nginx',
  notary: 'notary',
  'notary-server': 'notary',
  nsenter: 'util-linux',
  openssl: 'openssl',
  pgbouncer: 'pgbouncer',
  pip3: 'python3-pip',
  psql: 'postgresql-client-15',
  python3: 'python3-minimal',
  'redis-server': 'redis-server',
  script: 'bsdutils',
  setpriv: 'util-linux',
  'softhsm2-util': 'softhsm2',
  ssh: 'openssh-client',
  'ssh-keygen': 'openssh-client',
  sshd: 'openssh-server',
  strace: 'strace',
  systemctl: 'systemd',
  'systemd-analyze': 'systemd',
  tinyproxy: 'tinyproxy-bin',
  unshare: 'util-linux',
  'wine-stable': 'wine',
  'wineserver-stable': 'wine',
  zsh: 'zsh',
} as const

/** Those that Debian has not; conda-forge has them. */
const ELSEWHERE = ['cosign', 'kube-apiserver', 'kubectl', 'mongod', 'traefik', 'valkey-server', 'vault'] as const

export type Program = keyof typeof PACKAGES | (typeof ELSEWHERE)[number]
export type Need = Program | 'root'

const isExecutable = (path: string): boolean => {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    return false
  }
}

const found = new Map<Program, string | null>()

const packageOf = (name: Program): string =>
  name in PACKAGES ? `Debian package ${PACKAGES[name as keyof typeof PACKAGES]}` : 'on conda-forge'

function filesOf(name: Program): readonly string[] {
  // A folder with another release of etcd.
  const etcdPrograms = process.env['ETCD_PROGRAMS']
  if (etcdPrograms !== undefined && name.startsWith('etcd')) return [join(etcdPrograms, name)]
  if (!(name in PACKAGES)) return (process.env['PATH'] ?? '').split(delimiter).map((path) => join(path, name))
  const listed = spawnSync('dpkg', ['-L', PACKAGES[name as keyof typeof PACKAGES]], { encoding: 'utf8' })
  return listed.error === undefined ? listed.stdout.split('\n') : []
}

/**
 * Where the Debian package put the program. The PATH is asked only for what Debian has not: another build of the same name may come first there,
 * and these tests are about the stock one.
 */
export function programPath(name: Program): string | null {
  const known = found.get(name)
  if (known !== undefined) return known
  const path =
    filesOf(name).find((file) => /\/s?bin\//.test(file) && file.endsWith(`/${name}`) && isExecutable(file)) ?? null
  found.set(name, path)
  return path
}

/** The path of a program that the suite has already asked for with {@link needs}. */
export function program(name: Program): string {
  const path = programPath(name)
  if (path === null) throw new Error(`${name} is missing: see ${packageOf(name)}`)
  return path
}

function lack(need: Need): string | null {
  if (need === 'root') return process.getuid?.() === 0 ? null : 'not running as root'
  return programPath(need) === null ? `no ${need} (${packageOf(need)})` : null
}

/** Why a suite with these needs cannot run here, or null when it can. */
export function needs(...all: readonly Need[]): string | null {
  const lacks = all.map(lack).filter((reason) => reason !== null)
  return lacks.length === 0 ? null : lacks.join(', ')
}

/** A suite that runs where its peers are, and otherwise says in its title why it did not: the run's last lines list these. */
export function describePeer(title: string, reason: string | null, body: () => void): void {
  describe.skipIf(reason !== null)(reason === null ? title : `${title} [${reason}]`, body)
}
