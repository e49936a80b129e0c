import { closeSync, openSync, readFileSync, readSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import type { StatusAnswer } from '../../../packages/contract/src/answers/health.ts'
import type { AutolockAnswer } from '../../../packages/contract/src/answers/keys.ts'
import { Sandbox } from '../../cluster/support/cluster-processes.ts'
import { operate } from '../../cluster/support/operator-command.ts'

const PIECE_BYTES = 4 * 1024 * 1024

/** Whether the writable memory of a process that this test has started holds these bytes. */
function memoryHolds(pid: number, needle: Buffer): boolean {
  const memory = openSync(`/proc/${pid}/mem`, 'r')
  const piece = Buffer.alloc(PIECE_BYTES + needle.length)
  try {
    for (const line of readFileSync(`/proc/${pid}/maps`, 'utf8').split('\n')) {
      const [, from = '', to = ''] = /^([0-9a-f]+)-([0-9a-f]+) rw/.exec(line) ?? []
      const end = Number.parseInt(to, 16)
      for (let at = Number.parseInt(from, 16); at < end; at += PIECE_BYTES) {
        let read = 0
        try {
          read = readSync(memory, piece, 0, Math.min(piece.length, end - at), at)
        } catch {
          // It has given that part back meanwhile.
        }
        if (piece.subarray(0, read).includes(needle)) return true
      }
    }
    return false
  } finally {
    closeSync(memory)
  }
}

describe('the memory of an unlocked manager', requires('Linux'), () => {
  it("the manager's memory does not contain the unlock key after autolock is turned on, or after a restart", async () => {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    const { data } = manager
    const { unlockKey = '' } = await manager.call<AutolockAnswer>('autolock/on')
    const key = Buffer.from(unlockKey.slice('SWMKEY-1-'.length), 'base64')
    expect(key).toHaveLength(32)
    const { nodeId } = await manager.call<StatusAnswer>('status')
    const isGone = async (pid: number): Promise<void> => {
      // What it does hold is found.
      expect(memoryHolds(pid, Buffer.from(nodeId))).toBe(true)
      // What came with the request goes with the garbage; what is kept would stay.
      await expect.poll(() => memoryHolds(pid, key), { timeout: 30_000, interval: 500 }).toBe(false)
    }
    await isGone(manager.process.pid)
    await manager.process.kill('SIGKILL')

    const again = sandbox.start(['manager', '--data', data, '--listen', '127.0.0.1:0'])
    await again.wait('locked')
    expect(await operate(['unlock', '--data', data], unlockKey)).toMatchObject({ code: 0 })
    await again.wait('ready')
    await isGone(again.pid)
    // It can still wrap what it keeps, and the next start opens that with the same key.
    expect(await operate(['status', '--data', data])).toMatchObject({ code: 0 })
    await again.kill('SIGKILL')
    const last = sandbox.start(['manager', '--data', data, '--listen', '127.0.0.1:0'])
    await last.wait('locked')
    expect(await operate(['unlock', '--data', data], unlockKey)).toMatchObject({ code: 0 })
    await last.wait('ready')
  })
})
