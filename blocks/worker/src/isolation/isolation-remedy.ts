// Says what to change on a machine that cannot isolate tasks. A probe has found that out before, by starting a small
// task. The versions and settings that this file reads only choose the message.

import { existsSync, readFileSync } from 'node:fs'
import { findProgram, lacksOption } from './system-programs.ts'

function readSetting(path: string): string | null {
  try {
    return readFileSync(`/proc/${path}`, 'utf8').trim()
  } catch {
    return null
  }
}

const isContainer = (): boolean =>
  ['/.dockerenv', '/run/.containerenv'].some(existsSync) || 'KUBERNETES_SERVICE_HOST' in process.env

/** The mode 2 of seccomp means that a filter is installed. */
const hasSystemCallFilter = (): boolean => /^Seccomp:\s*2$/m.test(readSetting('self/status') ?? '')

/**
 * The programs that isolation needs, each with the newest option that it must know. Root needs fewer, because it can
 * give each task its own user, and so needs no namespaces.
 */
const FOR_ROOT = { sh: [], setpriv: ['--pdeathsig', 'KILL'] }
const FOR_OTHERS = { ...FOR_ROOT, unshare: ['--keep-caps'], mount: [], pivot_root: [], find: [] }

/** The settings of the kernel that forbid user namespaces: the name, the value that does, and the remedy. */
const SETTINGS = [
  [
    'kernel/apparmor_restrict_unprivileged_userns',
    '1',
    'AppArmor restricts user namespaces, so give the worker a profile with the rule "userns," or allow them for all programs with the sysctl setting kernel.apparmor_restrict_unprivileged_userns=0',
  ],
  [
    'kernel/unprivileged_userns_clone',
    '0',
    'allow user namespaces with the sysctl setting kernel.unprivileged_userns_clone=1',
  ],
  ['user/max_user_namespaces', '0', 'allow user namespaces with the sysctl setting user.max_user_namespaces=15000'],
] as const

function remedyForPrograms(isRoot: boolean): string | undefined {
  for (const [name, option] of Object.entries(isRoot ? FOR_ROOT : FOR_OTHERS)) {
    const path = findProgram(name)
    if (path !== null && (option.length === 0 || !lacksOption(path, option))) continue
    const fault = `${name} ${path === null ? 'is missing' : `has no option ${option[0]}`}`
    if (name === 'sh' || name === 'find') return `${fault}, so install it`
    return `${fault}, so install util-linux ${isRoot ? '2.33' : '2.35'} or later (on Alpine: apk add util-linux setpriv coreutils)`
  }
  return undefined
}

function remedyForRoot(): string {
  // Outside a user namespace, the map covers all 4294967295 ids.
  if (readSetting('self/uid_map')?.endsWith(' 4294967295') === false)
    return 'a rootless container has too few user ids, so run the worker outside of it'
  const how = isContainer() ? ' (in Docker: --cap-add)' : ''
  return `give root the capabilities CHOWN, DAC_OVERRIDE, FOWNER, KILL, SETGID and SETUID${how}, and let each user enter the directory of the tmpfs`
}

/** Lists the likely causes when none of `SETTINGS` forbids user namespaces. */
function remedyWithoutSetting(): string {
  const mounts = readSetting('self/mountinfo') ?? ''
  // The kernel refuses a new /proc while a part of the present one is covered. Each container covers such parts too.
  const isProcCovered = / \/proc\/(?:sys|kmsg|sys\/kernel\/hostname) /.test(mounts)
  const remedies = [
    isProcCovered &&
      'a part of /proc is covered, so under systemd remove ProtectKernelTunables, ProtectKernelLogs and ProtectHostname',
    mounts.includes('subset=pid') && 'a part of /proc is hidden, so under systemd remove ProcSubset',
    hasSystemCallFilter() &&
      'system calls are filtered, so under systemd remove RestrictNamespaces, and set SystemCallFilter only to "@system-service @mount @pkey"',
    "allow user namespaces, which AppArmor or a container such as Docker's may forbid",
  ]
  return remedies.filter(Boolean).join('; otherwise ')
}

function remedyForOthers(): string {
  const setting = SETTINGS.find(([name, value]) => readSetting(`sys/${name}`) === value)?.[2]
  // A container shows the settings of its host. Changing them does not lift its own filter of system calls.
  if (isContainer() && hasSystemCallFilter())
    return 'this container forbids user namespaces, so run the worker as root in it (in Docker: --user 0)'
  return `${setting ?? remedyWithoutSetting()}, or run the worker as root`
}

/** Says what to change on a machine that has only the isolation level `directory`. */
export function describeIsolationRemedy(isRoot: boolean): string {
  if (process.platform !== 'linux') return 'run the worker on Linux'
  return remedyForPrograms(isRoot) ?? (isRoot ? remedyForRoot() : remedyForOthers())
}
