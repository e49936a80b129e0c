import { readdirSync, readFileSync, readlinkSync } from 'node:fs'

/** Returns an empty result if the process has ended, or cannot be read. */
function orElse<Result>(empty: Result, read: () => Result): Result {
  try {
    return read()
  } catch {
    return empty
  }
}

const readText = (path: string): string => orElse('', () => readFileSync(path, 'latin1'))
const list = (path: string): readonly string[] => orElse([], () => readdirSync(path))

/** Each table of the kernel, with a pattern that finds the inodes of the sockets that wait for callers. */
const LISTENERS: readonly (readonly [tables: readonly string[], inodes: RegExp])[] = [
  [['tcp', 'tcp6'], /^ *\d+: \S+ \S+ 0A(?: +\S+){5} +(\d+)/gm],
  [['udp', 'udp6'], /^ *\d+: \S+ \S+ 07(?: +\S+){5} +(\d+)/gm],
  [['unix'], /^\S+ \S+ \S+ 00010000 \S+ \S+ +(\d+)/gm],
]

/** Whether a process or one of its descendants listens on a socket, or has locked a file. */
export function holdsPortOrLock(root: number): boolean {
  const listening = new Set(
    LISTENERS.flatMap(([tables, inodes]) =>
      tables.flatMap((table) => [...readText(`/proc/net/${table}`).matchAll(inodes)]),
    ).map(([, inode]) => `socket:[${inode}]`),
  )
  const pids = new Set([String(root)])
  for (const pid of pids) {
    for (const fd of list(`/proc/${pid}/fd`)) {
      if (listening.has(orElse('', () => readlinkSync(`/proc/${pid}/fd/${fd}`)))) return true
      if (/^lock:/m.test(readText(`/proc/${pid}/fdinfo/${fd}`))) return true
    }
    for (const thread of list(`/proc/${pid}/task`))
      for (const child of readText(`/proc/${pid}/task/${thread}/children`).match(/\d+/g) ?? []) pids.add(child)
  }
  return false
}
