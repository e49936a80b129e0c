import { memoryMount, Secret, SecretsError } from 'leastwise/secrets/parts'
import { describe, expect, it } from 'vitest'
import { manualClock } from '../../../../../test/support/manual-clock.ts'
import { createFileRemover } from '../../../../packages/agent/src/secrets/tasks/remove-files.ts'

const OWNER = { uid: null, gid: null, mode: 0o500 }
const { signal } = new AbortController()

/** A mount on which some tasks' files cannot be wiped for a time. */
async function place(...tasks: readonly string[]) {
  const clock = manualClock()
  const real = memoryMount()
  const stuck = new Set<string>()
  const announced: Record<string, unknown>[] = []
  const give = async (taskId: string): Promise<void> => {
    using value = Secret.copyOf(new Uint8Array([1]))
    await real.place(taskId, OWNER, [{ name: 'file', uid: null, gid: null, mode: 0o400, value }], { signal })
  }
  for (const taskId of tasks) await give(taskId)
  const mount = {
    ...real,
    withdraw: async (taskId: string) => {
      if (stuck.has(taskId)) throw new SecretsError('MOUNT_FAILED', 'somebody has a lease')
      return await real.withdraw(taskId)
    },
  }
  const files = createFileRemover(
    mount,
    (fact) => {
      announced.push(fact)
    },
    clock,
  )
  return { files, stuck, announced, mount, give, clock }
}

describe('secret files that cannot be wiped', () => {
  it('a failed wipe is reported and retried, and does not block the wipe for other tasks', async () => {
    const { files, stuck, announced, mount, clock } = await place('a', 'b', 'c')
    stuck.add('b')
    await files.removeAll()
    expect(await mount.list()).toEqual(['b'])
    expect(announced).toEqual([
      { event: 'wipe-failed', taskId: 'b', code: 'MOUNT_FAILED', message: 'somebody has a lease' },
    ])
    stuck.clear()
    await clock.advance(1000)
    expect(await mount.list()).toEqual([])
  })

  it('the pending retry of a failed wipe does not remove newly written secret files for the same task id', async () => {
    const { files, stuck, announced, mount, give, clock } = await place('a')
    stuck.add('a')
    await files.remove('a')
    await files.remove('a')
    stuck.clear()
    await files.remove('a')
    await give('a')
    expect(clock.sleepers()).toBe(1)
    await clock.advance(60_000)
    expect(clock.sleepers()).toBe(0)
    expect(await mount.list()).toEqual(['a'])
    expect(announced).toHaveLength(2)
  })

  it('a node that stops retries each failed wipe once, and counts the tasks whose secret files still remain', async () => {
    const { files, stuck, mount } = await place('a', 'b', 'c')
    for (const taskId of ['a', 'b']) stuck.add(taskId)
    await files.removeAll()
    stuck.delete('a')
    expect(await files.leave()).toBe(1)
    expect(await mount.list()).toEqual(['b'])
  })

  it('the remaining files are counted even if the secrets mount cannot be read', async () => {
    const { files, stuck, mount, announced } = await place('a')
    stuck.add('a')
    await files.remove('a')
    mount.list = async () => {
      throw new SecretsError('MOUNT_FAILED', 'unreadable')
    }
    expect(await files.leave()).toBe(1)
    expect(announced.map(({ message }) => message)).toContain('unreadable')
  })
})
