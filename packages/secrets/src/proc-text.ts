import { SecretsError } from './errors.ts'

/** Linux allows 32 swap areas and some thousands of mounts; a text beyond this is not what it says it is. */
export const MAX_PROC_TEXT_LENGTH = 8_388_608

/** One line of `/proc/swaps`. */
export interface SwapArea {
  readonly path: string
  readonly sizeBytes: number
  readonly usedBytes: number
}

/** One line of `/proc/self/mountinfo`, the parts that matter here. */
export interface MountEntry {
  readonly mountPoint: string
  readonly fileSystem: string
  /** Options of the mount and of its file system together. */
  readonly options: readonly string[]
}

const refuse = (what: string): SecretsError =>
  new SecretsError(
    'PROC_TEXT_INVALID',
    `the text is not the kernel's list of ${what}; read it from /proc of this machine`,
  )

/** The kernel writes space, tab, newline and backslash as three octal digits. */
const unescape = (text: string): string =>
  text.replace(/\\([0-7]{3})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 8)))

function linesOf(text: string, what: string): readonly string[] {
  if (text.length > MAX_PROC_TEXT_LENGTH) throw refuse(what)
  return text.split('\n').filter((line) => line !== '')
}

/**
 * Reads `/proc/swaps`: which areas memory may be written to, tmpfs included.
 *
 * @throws {@link SecretsError} `PROC_TEXT_INVALID` when the text has another form.
 */
export function parseSwaps(text: string): readonly SwapArea[] {
  const [head, ...lines] = linesOf(text, 'swap areas')
  if (head === undefined || !/^Filename\s+Type\s+Size\s+Used\s+Priority\s*$/.test(head)) throw refuse('swap areas')
  return lines.map((line) => {
    const [, path, size, used] = /^(\S+)\s+\S+\s+(\d{1,15})\s+(\d{1,15})\s+-?\d{1,10}\s*$/.exec(line) ?? []
    if (path === undefined) throw refuse('swap areas')
    return { path: unescape(path), sizeBytes: Number(size) * 1024, usedBytes: Number(used) * 1024 }
  })
}

/**
 * Reads `/proc/self/mountinfo`.
 *
 * @throws {@link SecretsError} `PROC_TEXT_INVALID` when a line has another form.
 * @see proc_pid_mountinfo(5)
 */
export function parseMountInfo(text: string): readonly MountEntry[] {
  return linesOf(text, 'mounts').map((line) => {
    const fields = line.split(' ')
    const dash = fields.indexOf('-', 6)
    const mountPoint = fields[4]
    const options = fields[5]
    const fileSystem = fields[dash + 1]
    // Some file systems write spaces into their own options as they are, such as those of WSL 2.
    const superOptions = fields.slice(dash + 3).join(' ')
    if (
      dash < 0 ||
      fields.length < dash + 4 ||
      mountPoint?.startsWith('/') !== true ||
      options === undefined ||
      fileSystem === undefined
    ) {
      throw refuse('mounts')
    }
    return {
      mountPoint: unescape(mountPoint),
      fileSystem,
      options: [...options.split(','), ...superOptions.split(',')],
    }
  })
}

/**
 * The mount that a path lies on: the last listed of the longest mount points above it.
 *
 * @param path - Absolute, without symbolic links.
 * @returns `null` if none does.
 */
export function mountOf(entries: readonly MountEntry[], path: string): MountEntry | null {
  let found: MountEntry | null = null
  for (const entry of entries) {
    const { mountPoint } = entry
    const above = mountPoint === '/' || path === mountPoint || path.startsWith(`${mountPoint}/`)
    if (above && mountPoint.length >= (found?.mountPoint.length ?? 0)) found = entry
  }
  return found
}

/** What `/proc/PID/stat` says of a process, the parts that matter here. */
export interface ProcessStat {
  /** One letter; `Z` and `X` are over. */
  readonly state: string
  /** In ticks since the machine was started: tells a process from a later one with its number. */
  readonly startedAt: number
}

/** The fields of `/proc/PID/stat` from the third on. */
const statFields = (text: string): readonly string[] => text.slice(text.lastIndexOf(')') + 2).split(' ')

/**
 * Reads `/proc/PID/stat`. The name of the program stands in parentheses and may hold any character.
 *
 * @throws {@link SecretsError} `PROC_TEXT_INVALID` when the text has another form.
 * @see proc_pid_stat(5)
 */
export function parseProcessStat(text: string): ProcessStat {
  const fields = statFields(text)
  const [state = '', startedAt = ''] = [fields[0], fields[19]]
  if (!/^[A-Za-z]$/.test(state) || !/^\d{1,15}$/.test(startedAt)) throw refuse('facts about a process')
  return { state, startedAt: Number(startedAt) }
}

/** Whether the reader of `/proc/PID/stat` of a living process may see its exit code. Others read 1 as `startcode`. */
export const showsExitCode = (text: string): boolean => Number(statFields(text)[23]) > 1

/** The exit code in `/proc/PID/stat` of a process that waits to be reaped; `null` for any other, and after a signal. */
export function parseExitCode(text: string): number | null {
  const fields = statFields(text)
  const status = Number(fields[49])
  return fields[0] === 'Z' && status % 256 === 0 ? status / 256 : null
}

/** The real, effective, saved and file-system user of a process, from `/proc/PID/status`; none of one that is over, or of a text without them. */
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

/**
 * Whether a process catches a signal, from `/proc/PID/status`. One that ignores it hears nothing, as does whatever was started with nohup(1). One that blocks it may do so
 * for a moment only, as every shell does while it starts a program, and is ended by it then.
 */
export function handlesSignal(text: string, number: number): boolean {
  return hasSignal(text, /^SigCgt:\s+([0-9a-f]{1,32})$/m, number)
}
