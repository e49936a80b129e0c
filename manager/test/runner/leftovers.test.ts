import { randomUUID } from 'node:crypto'
import { chownSync, existsSync, linkSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { wipeFilesOfDeadWorkers } from '../../packages/runner/src/mounts/dead-worker-files.ts'

/** Creates a worker's delivery root. `sign` is the state of its liveness socket. */
async function deliveryRoot({ sign = null }: { readonly sign?: 'answers' | 'dead' | null } = {}): Promise<string> {
  const root = `/dev/shm/leastwise-${process.geteuid?.() ?? 0}-test-${randomUUID()}`
  mkdirSync(join(root, 'task'), { recursive: true, mode: 0o700 })
  writeFileSync(join(root, 'task', 'password'), 'secret', { mode: 0o400 })
  if (sign !== null) {
    const server = createServer()
    await new Promise<void>((resolve) => {
      server.listen(`${root}.first`, resolve)
    })
    linkSync(`${root}.first`, `${root}.alive`)
    if (sign === 'dead') server.close()
    onTestFinished(() => void server.close())
  }
  onTestFinished(() => {
    for (const path of [root, `${root}.first`, `${root}.alive`]) rmSync(path, { recursive: true, force: true })
  })
  return root
}

describe('a worker that starts on a machine', requires('tmpfs'), () => {
  it('a worker wipes the tmpfs files of dead workers, but not of workers that may still be running', async () => {
    const [dead, living, older, own] = await Promise.all([
      deliveryRoot({ sign: 'dead' }),
      deliveryRoot({ sign: 'answers' }),
      // Without a liveness socket, nothing shows that the worker has ended.
      deliveryRoot(),
      deliveryRoot({ sign: 'dead' }),
    ])
    const alone = await deliveryRoot({ sign: 'dead' })
    rmSync(alone, { recursive: true })
    const told: unknown[] = []
    const leave = await wipeFilesOfDeadWorkers(own, (fact) => told.push('root' in fact ? fact.root : fact))
    expect([dead, living, older, own].map((root) => existsSync(join(root, 'task', 'password')))).toEqual([
      false,
      true,
      true,
      true,
    ])
    expect(existsSync(dead)).toBe(false)
    expect(told).toContain(dead)
    expect(existsSync(`${alone}.alive`)).toBe(false)
    // Now this worker counts as alive itself.
    const next = await wipeFilesOfDeadWorkers('/dev/shm/chosen-by-the-operator', () => undefined)
    expect(existsSync(own)).toBe(true)
    next()
    leave()
    expect(existsSync(`${own}.alive`)).toBe(false)
  })

  it(
    'a worker that runs as root wipes the leftover files of dead workers that ran as other users',
    requires('root'),
    async () => {
      const theirs = await deliveryRoot({ sign: 'dead' })
      chownSync(theirs, 65_534, 65_534)
      const leave = await wipeFilesOfDeadWorkers('/dev/shm/chosen-by-the-operator', () => undefined)
      expect(existsSync(theirs)).toBe(false)
      leave()
    },
  )
})
