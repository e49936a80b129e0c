import { copyFileSync, existsSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import type { BackupAnswer } from '../../../packages/contract/src/answers/keys.ts'
import { parseDigest } from '../../../packages/manager/src/startup/restore.ts'
import { run, Sandbox } from '../../cluster/support/cluster-processes.ts'

describe('a restore with an expected backup digest', () => {
  it('refuses an older backup, which would readmit a removed worker', {
    timeout: 60_000,
  }, async () => {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    const worker = await sandbox.worker(manager, 'goes')
    const { unlockKey } = JSON.parse((await manager.operate(['autolock', 'on'])).stdout) as {
      readonly unlockKey: string
    }
    const [monday, tuesday] = [sandbox.path('monday'), sandbox.path('tuesday')]
    await manager.operate(['backup', monday])
    await manager.call('node/rm', { node: worker.nodeId })
    const { digest } = JSON.parse((await manager.operate(['backup', tuesday])).stdout) as BackupAnswer
    await manager.process.kill('SIGKILL')

    const restore = async (file: string, data: string) =>
      await run(['restore', file, '--data', sandbox.path(data), '--digest', digest, '--json'], { input: unlockKey })
    expect((await restore(tuesday, 'genuine')).code).toBe(0)
    copyFileSync(monday, tuesday)
    const refused = await restore(tuesday, 'swapped')
    expect(JSON.parse(refused.stdout)).toMatchObject({ error: { code: 'BACKUP_NOT_AUTHENTIC' } })
    expect(existsSync(sandbox.path('swapped'))).toBe(false)
  })

  it('accepts the digest in upper case, and with colons, spaces, quotes or 0x', () => {
    const hex = '0123456789abcdef'.repeat(4)
    const expected = Uint8Array.from(Buffer.from(hex, 'hex'))
    const colons = hex.match(/../g)?.join(':') ?? ''
    const pasted = [hex, hex.toUpperCase(), colons, ` ${hex}\r\n`, `"${hex}"`, `0x${hex}`, hex.replaceAll('f', 'f ')]
    for (const digest of pasted) expect(parseDigest(digest), digest).toEqual(expected)
  })

  it.each(['', 'ab', 'x'.repeat(64), `${'a'.repeat(64)}0`])('refuses an incomplete digest: "%s"', (digest) => {
    expect(() => parseDigest(digest)).toThrow(expect.objectContaining({ code: 'USAGE' }))
  })
})
