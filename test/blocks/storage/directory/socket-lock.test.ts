import { createHash } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { createServer, Socket } from 'node:net'
import { dirname, join } from 'node:path'
import { listenOnPipe } from '@leastwise/base/node/platform.ts'
import { acquireSocketLock } from '@leastwise/storage/directory/socket-lock.ts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { fakeFs } from '../../../support/fake-fs.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

function deadLock(): string {
  const path = join(tempDir(), 'lock')
  writeFileSync(path, '')
  return path
}

async function acquires(path: string): Promise<boolean> {
  const release = await acquireSocketLock(path)
  if (release !== null) onTestFinished(release)
  return release !== null
}

const failConnections = (code: string) =>
  vi.spyOn(Socket.prototype, 'connect').mockImplementation(function (this: Socket) {
    return this.destroy(Object.assign(new Error(code), { code }))
  })

it.for(['EMFILE', 'ENFILE', 'ENOBUFS', 'ENOMEM'])(
  'a running process keeps its lock if another one gets %s',
  requires('POSIX'),
  async (code) => {
    const path = deadLock()
    await acquires(path)
    {
      using _failing = failConnections(code)
      await expect(acquires(path)).rejects.toThrowCode(code)
    }
    expect(await acquires(path)).toBe(false)
  },
)

describe('the lock of a dead process', () => {
  it('is taken although its socket belongs to another user', async () => {
    using _failing = failConnections('EACCES')
    expect(await acquires(deadLock())).toBe(true)
  })

  it('is left to another process that is just taking it over', requires('POSIX'), async () => {
    const path = deadLock()
    const guard = join(dirname(path), `.${createHash('sha256').update('lock').digest('hex').slice(0, 8)}`)
    expect([await acquires(guard), await acquires(path)]).toEqual([true, false])
  })

  it('is taken although its file disappears meanwhile', async () => {
    const path = deadLock()
    const removeOnce = vi.fn<() => void>().mockImplementationOnce(() => rmSync(path))
    fakeFs('lstatSync', (asked, real) => {
      if (asked === path) removeOnce()
      return real()
    })
    expect(await acquires(path)).toBe(true)
  })
})

it('a process on Windows opens no pipe while another one holds the lock file', async () => {
  const [path, server] = [deadLock(), createServer()]
  vi.spyOn(server, 'listen').mockImplementation(() => expect.unreachable())
  fakeFs('openSync', (asked, real) => {
    if (asked === `${path}.lock`) throw Object.assign(new Error('resource busy'), { code: 'EBUSY' })
    return real()
  })
  expect(await listenOnPipe(server, path)).toBe(false)
})
