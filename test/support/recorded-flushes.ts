import fs, { constants, readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { relative } from 'node:path'
import { onTestFinished, vi } from 'vitest'

const hasDurableWrites = (descriptor: number): boolean => {
  const [, flags = ''] = /^flags:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${descriptor}`, 'utf8')) ?? []
  return (Number.parseInt(flags, 8) & constants.O_DSYNC) !== 0
}

/**
 * Records each flush below `root` until the test ends, and each write with `O_DSYNC`. It needs Linux.
 *
 * @returns A function that takes the flushes that have finished since its last call. Each is a path with what it has
 * made durable: the size of a file, or the names in a directory without its locks.
 */
export async function recordFlushes(root: string): Promise<() => string[]> {
  const flushes: string[] = []
  const note = (descriptor: number): void => {
    const path = readlinkSync(`/proc/self/fd/${descriptor}`)
    if (!path.startsWith(root)) return
    const found = statSync(path)
    const held = found.isFile() ? [found.size] : readdirSync(path).filter((name) => !/^LOCK|\.sock$/.test(name))
    flushes.push(`/${relative(root, path)}: ${held.join(' ')}`)
  }
  const spies: { readonly mockRestore: () => void }[] = []
  for (const name of ['fsyncSync', 'fdatasyncSync'] as const) spies.push(vi.spyOn(fs, name).mockImplementation(note))
  for (const name of ['fsync', 'fdatasync', 'writeFile'] as const) {
    const real = fs[name] as (...given: unknown[]) => void
    const recording = (file: unknown, ...rest: unknown[]): void => {
      const done = rest.pop() as (error: unknown) => void
      real(file, ...rest, (error: unknown) => {
        if (error === null && typeof file === 'number' && (name !== 'writeFile' || hasDurableWrites(file))) note(file)
        done(error)
      })
    }
    spies.push(vi.spyOn(fs, name).mockImplementation(recording))
  }
  await using some = await open(root)
  const handles = Object.getPrototypeOf(some) as FileHandle
  for (const name of ['sync', 'datasync'] as const) {
    const real = handles[name]
    async function recording(this: FileHandle): Promise<void> {
      await real.call(this)
      note(this.fd)
    }
    spies.push(vi.spyOn(handles, name).mockImplementation(recording))
  }
  syncBuiltinESMExports()
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore()
    syncBuiltinESMExports()
  })
  return () => flushes.splice(0)
}
