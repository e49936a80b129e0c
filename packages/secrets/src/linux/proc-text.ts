import { SecretsError } from '../errors.ts'

/**
 * The maximum length of the text that `parseSwaps` and `parseMountInfo` accept. Linux has at most 32 swap areas and
 * usually a few thousand mounts, so a longer text is not a real list.
 */
export const MAX_PROC_TEXT_LENGTH = 8_388_608

/** An active swap area, from one line of `/proc/swaps`. */
export interface SwapArea {
  readonly path: string
  readonly sizeBytes: number
  readonly usedBytes: number
}

/** A mounted file system, with some of the fields from its line in `/proc/self/mountinfo`. */
export interface MountEntry {
  readonly mountPoint: string
  readonly fileSystem: string
  /** The options of the mount, followed by those of its file system. */
  readonly options: readonly string[]
}

const refuse = (what: string): SecretsError =>
  new SecretsError(
    'PROC_TEXT_INVALID',
    `the text is not the kernel's list of ${what}; read it from /proc of this machine`,
  )

/** The kernel escapes space, tab, newline and backslash as a backslash and three octal digits. */
const unescape = (text: string): string =>
  text.replace(/\\([0-7]{3})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 8)))

function linesOf(text: string, what: string): readonly string[] {
  if (text.length > MAX_PROC_TEXT_LENGTH) throw refuse(what)
  return text.split('\n').filter((line) => line !== '')
}

/**
 * Parses the text of `/proc/swaps`, which lists the swap areas. The kernel may write the files of a tmpfs to them.
 *
 * @throws {@link SecretsError} `PROC_TEXT_INVALID` if the text has another format.
 */
export function parseSwaps(text: string): readonly SwapArea[] {
  const [head = '', ...lines] = linesOf(text, 'swap areas')
  if (!/^Filename\s+Type\s+Size\s+Used\s+Priority\s*$/.test(head)) throw refuse('swap areas')
  return lines.map((line) => {
    const [, path, size, used] = /^(\S+)\s+\S+\s+(\d{1,15})\s+(\d{1,15})\s+-?\d{1,10}\s*$/.exec(line) ?? []
    if (path === undefined) throw refuse('swap areas')
    return { path: unescape(path), sizeBytes: Number(size) * 1024, usedBytes: Number(used) * 1024 }
  })
}

/**
 * Parses the text of `/proc/self/mountinfo`, which lists the mounted file systems.
 *
 * @throws {@link SecretsError} `PROC_TEXT_INVALID` if a line has another format.
 * @see proc_pid_mountinfo(5)
 */
export function parseMountInfo(text: string): readonly MountEntry[] {
  return linesOf(text, 'mounts').map((line) => {
    const fields = line.split(' ')
    const dash = fields.indexOf('-', 6)
    const mountPoint = fields[4] ?? ''
    const options = fields[5] ?? ''
    const fileSystem = fields[dash + 1] ?? ''
    // Some file systems, such as those of WSL 2, do not escape the spaces in their options.
    const superOptions = fields.slice(dash + 3).join(' ')
    if (dash < 0 || fields.length < dash + 4 || !mountPoint.startsWith('/')) throw refuse('mounts')
    return {
      mountPoint: unescape(mountPoint),
      fileSystem,
      options: [...options.split(','), ...superOptions.split(',')],
    }
  })
}

/**
 * Returns the mount that contains a path. That is the entry whose mount point is the longest prefix of the path. If
 * several have that mount point, it is the last of them.
 *
 * @param path - An absolute path without symbolic links.
 * @returns `null` if no entry contains the path.
 */
export function mountOf(entries: readonly MountEntry[], path: string): MountEntry | null {
  let bestMount: MountEntry | null = null
  for (const entry of entries) {
    const { mountPoint } = entry
    const above = mountPoint === '/' || path === mountPoint || path.startsWith(`${mountPoint}/`)
    if (above && mountPoint.length >= (bestMount?.mountPoint.length ?? 0)) bestMount = entry
  }
  return bestMount
}

/** The fields of `/proc/PID/stat` that this package uses. */
export interface ProcessStat {
  /** The state of the process, as one letter. `Z` (zombie) and `X` (dead) mean that it has ended. */
  readonly state: string
  /** The start time in clock ticks since boot. It distinguishes the process from a later one with the same pid. */
  readonly startedAt: number
}

/** The fields of `/proc/PID/stat` from the third on. */
export const statFields = (text: string): readonly string[] => text.slice(text.lastIndexOf(')') + 2).split(' ')

/**
 * Parses `/proc/PID/stat`. The program's name in it is in parentheses, and may contain any character.
 *
 * @throws {@link SecretsError} `PROC_TEXT_INVALID` when the text has another form.
 * @see proc_pid_stat(5)
 */
export function parseProcessStat(text: string): ProcessStat {
  const fields = statFields(text)
  const state = fields[0] ?? ''
  const startedAt = fields[19] ?? ''
  if (!/^[A-Za-z]$/.test(state) || !/^\d{1,15}$/.test(startedAt)) throw refuse('facts about a process')
  return { state, startedAt: Number(startedAt) }
}

/**
 * Whether this process may see the exit code of a living process, given its `/proc/PID/stat`. Without that permission,
 * the field `startcode` is 1.
 */
export const showsExitCode = (text: string): boolean => Number(statFields(text)[23]) > 1

/** Returns the processor time of a process from `/proc/PID/stat`, in clock ticks of 10 ms. */
export function parseProcessorTicks(text: string): number {
  const [user = 0, system = 0] = statFields(text).slice(11, 13).map(Number)
  return user + system
}

/** Returns the exit code from `/proc/PID/stat` of a zombie. Returns `null` for other processes, and after a signal. */
export function parseExitCode(text: string): number | null {
  const fields = statFields(text)
  const status = Number(fields[49])
  return fields[0] === 'Z' && status % 256 === 0 ? status / 256 : null
}

/**
 * Returns the real, effective, saved and file system user ids from `/proc/PID/status`. The list is empty if the process
 * has ended, or if the text has no such line.
 */
export function parseProcessUsers(text: string): readonly number[] {
  const [, users] = /^Uid:\s+(\d+(?:\s+\d+){3})$/m.exec(text) ?? []
  return users === undefined || /^State:\s+[ZX]/m.test(text) ? [] : users.split(/\s+/).map(Number)
}

function hasSignal(text: string, mask: RegExp, number: number): boolean {
  const [, bits] = mask.exec(text) ?? []
  return bits !== undefined && ((BigInt(`0x${bits}`) >> BigInt(number - 1)) & 1n) === 1n
}

/** Whether a process ignores a signal, from `/proc/PID/status`. */
export const ignoresSignal = (text: string, number: number): boolean =>
  hasSignal(text, /^SigIgn:\s+([0-9a-f]{1,32})$/m, number)

/** Whether the main thread of a process blocks a signal, from `/proc/PID/status`. */
export const blocksSignal = (text: string, number: number): boolean =>
  hasSignal(text, /^SigBlk:\s+([0-9a-f]{1,32})$/m, number)

/**
 * Whether a process has a handler for a signal, according to `/proc/PID/status`. A signal that is ignored, as under
 * nohup(1), does not count. Neither does a blocked one: a shell blocks signals briefly while it starts a program, and
 * would be killed afterwards.
 */
export function handlesSignal(text: string, number: number): boolean {
  return hasSignal(text, /^SigCgt:\s+([0-9a-f]{1,32})$/m, number)
}
