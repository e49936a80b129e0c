import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createUnlockKey, openManager } from 'leastwise'
import { etcdLog } from 'leastwise/etcd'
import { callManager } from 'leastwise/operator'
import { hsmRoot } from 'leastwise/root'
import { expect, it } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { lacksSoftHsm, softHsm } from '../../../../test/peers/support/softhsm.ts'
import { until } from '../../../../test/support/until.ts'
import { startEtcd } from '../../../examples/demo/etcd-members.ts'
import { etcdOptions } from '../support/etcd-options.ts'

const TEST_MS = 60_000
const listen = '127.0.0.1:0'

const inDirectory = async (act: (at: (name: string) => string) => Promise<void>): Promise<void> => {
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  try {
    await act((name) => join(directory, name))
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

describePeer('managers in programs that share a log in etcd', needs('etcd'), () => {
  it('see the secrets of each other, and go on when the first one is gone', { timeout: TEST_MS }, async () => {
    await inDirectory(async (at) => {
      const etcd = await startEtcd(at(''))
      try {
        const log = etcdLog(etcdOptions(etcd.managerArguments))
        const first = await openManager({ directory: at('m1'), listen, log })
        const { token } = await first.tokens.create({ role: 'manager' })
        const joining = { directory: at('m2'), listen, log, managers: [first.address] as const }
        await expect(openManager(joining)).rejects.toMatchObject({ code: 'TOKEN_NEEDED' })
        await using second = await openManager({ ...joining, token })
        await first.secrets.create({ name: 'db', value: 'heron' })
        await until('the secret', () => second.secrets.list().some(({ name }) => name === 'db'))
        await first.close()
        await second.secrets.create({ name: 'mail', value: 'egret' })
        expect(second.secrets.list()).toHaveLength(2)
        await expect(openManager({ directory: at('m1'), listen })).rejects.toMatchObject({ code: 'ENGINE_DIFFERS' })
      } finally {
        await etcd.close()
      }
    })
  })
})

describePeer('two managers on one etcd', needs('etcd'), () => {
  it('erase removed secrets while both write, and announce an outage of the log', {
    timeout: 2 * TEST_MS,
  }, async () => {
    await inDirectory(async (at) => {
      const etcd = await startEtcd(at(''))
      try {
        const log = etcdLog(etcdOptions(etcd.managerArguments))
        const events: string[] = []
        await using first = await openManager({
          ...{ directory: at('m1'), listen, log },
          onEvent: (told) => void events.push('kind' in told ? `${told.event} ${told.kind}` : told.event),
        })
        const { token } = await first.tokens.create({ role: 'manager' })
        await using second = await openManager({ directory: at('m2'), listen, log, managers: [first.address], token })
        await first.autolock.on({ unlockKey: createUnlockKey() })
        await Promise.all(
          [first, second].map(async ({ secrets }, one) => {
            for (let round = 0; round < 5; round += 1) {
              await secrets.create({ name: `gone-${one}`, value: randomBytes(200_000) })
              await secrets.create({ name: `kept-${one}-${round}`, value: 'heron' })
              await secrets.remove(`gone-${one}`)
            }
          }),
        )
        await callManager(at('m1'), { path: 'backup/create', body: { file: at('backup') } })
        expect(statSync(at('backup')).size).toBeLessThan(100_000)
        expect(first.secrets.list()).toHaveLength(10)

        for (const pid of etcd.pids) process.kill(pid, 'SIGSTOP')
        try {
          await until('the outage is announced', () => events.includes('condition-began log-unreachable'))
          const { text } = await callManager<{ readonly text: string }>(at('m1'), { path: 'metrics' })
          expect(text).toContain('leastwise_conditions{kind="log-unreachable"} 1\n')
        } finally {
          for (const pid of etcd.pids) process.kill(pid, 'SIGCONT')
        }
        await until(
          'its end is announced',
          () => events.findLast((one) => one.includes('log-un')) === 'condition-ended log-unreachable',
        )
      } finally {
        await etcd.close()
      }
    })
  })
})

describePeer('a manager in a program whose root key is in a token', lacksSoftHsm(), () => {
  it('founds its cluster with a key that the token makes', { timeout: TEST_MS }, async () => {
    using hsm = softHsm()
    hsm.addToken('host', 'marked-pin-4711')
    await inDirectory(async (at) => {
      const root = hsmRoot({ library: hsm.library, token: 'host', key: 'root', pin: 'marked-pin-4711' })
      await using _manager = await openManager({ directory: at('m'), listen, root })
      expect(await callManager(at('m'), { path: 'ca/info' })).toMatchObject({ rootKey: 'hsm' })
    })
  })
})
