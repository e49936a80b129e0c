// Each test steals a key, derives more from it, follows manager/docs/operations/keys.md,
// and tries all again.

import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { armor, Decrypter } from 'age-encryption'
import type { AgentOptions } from 'leastwise/agent'
import { createTrust } from 'leastwise/trust'
import { createAgeKey, directorySource, systemTrust } from 'leastwise/trust/node'
import { describe, expect, it } from 'vitest'
import { copyOf } from '../../../test/recovery/support/blocks-cluster.ts'
import { copyData } from '../../../test/support/copy-data.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { operate } from '../cluster/support/operator-command.ts'
import { openManagerCluster } from './support/manager-cluster.ts'
import { leastwise, openRunbook } from './support/runbook.ts'

/** A cluster, a trust directory, and a worker that starts anew for each use. */
async function openSignedCluster() {
  const cluster = await openManagerCluster()
  const [DIR, disk, { token }] = [join(tempDir(), 'trust'), tempDir(), await cluster.invite()]
  const startWorker = async (options: Partial<AgentOptions>) =>
    await cluster.start({ directory: disk, token, ...options })
  return { ...cluster, DIR, disk, startWorker, atManager: ['--data', cluster.directory] }
}

async function decrypt(file: Uint8Array, key: string): Promise<string> {
  const decrypter = new Decrypter()
  decrypter.addIdentity(/AGE-SECRET-KEY-\w+/.exec(key)![0])
  return await decrypter.decrypt(file, 'text')
}

/** Tries a key on each copy of the zone key in the newest publication. */
async function openZoneKey(directory: string, key: string): Promise<string> {
  const versions = readdirSync(join(directory, 'public')).flatMap((name) => /^(\d+)\.targets/.exec(name)?.[1] ?? [])
  const published = readFileSync(join(directory, `public/${Math.max(...versions.map(Number))}.targets.json`), 'utf8')
  const copies = published.match(/"-----BEGIN AGE[^"]+"/g)!.map((text) => armor.decode(JSON.parse(text) as string))
  return await Promise.any(copies.map(async (copy) => await decrypt(copy, key)))
}

describe('content trust after the steps for a leak', () => {
  it.each([
    { roles: ['targets'], hasPushed: true },
    { roles: ['root', 'targets'], hasPushed: false },
  ])(
    "refuses the work and the publications of a thief of the timer's keys and of $roles",
    async ({ roles, hasPushed }) => {
      const { manager, DIR, disk, atManager, startWorker, expectRecovery } = await openSignedCluster()
      const sign = (directory: string, name: string) => ['trust', 'sign', directory, name, '--handler', name]
      const newTrust = () => ({
        root: readFileSync(join(DIR, 'public/root.json')),
        ...systemTrust({ file: join(disk, 'trust.json') }),
      })
      await leastwise(['trust', 'init', DIR])
      await leastwise([...sign(DIR, 'bill'), ...atManager])
      let trust = newTrust()
      const worker = await startWorker({ trust })
      await worker.close()
      const runBoth = async (): Promise<readonly string[]> => {
        await using agent = await startWorker({ trust })
        const ran: string[] = []
        for (const handler of ['bill', 'refund']) {
          agent.run(handler, () => void ran.push(handler))
          await manager().tasks.ended((await manager().tasks.create({ handler, nodeId: agent.id })).id)
        }
        return ran
      }

      // Steal
      const [stolen, before] = [copyOf(DIR), copyOf(DIR)]
      await leastwise([...sign(stolen, 'refund'), ...atManager])

      // Derive: versions that are ahead of the operators' next ones.
      for (let count = 0; count < 8; count += 1) await leastwise(['trust', 'renew', stolen, 'targets', ...atManager])
      expect(await runBoth()).toEqual(['bill', 'refund'])
      expect((await operate([...sign(DIR, 'other'), ...atManager])).stderr).toContain('PUBLICATION_BEHIND')
      if (hasPushed) copyData(stolen, DIR)

      // Recover
      const step = openRunbook('Signing keys', [])
      if (hasPushed) {
        for (const path of ['public', 'keys/seen']) rmSync(join(DIR, path), { recursive: true })
        copyData(join(before, 'public'), join(DIR, 'public'))
        await step('trust renew DIR', { DIR })
      }
      for (const ROLE of roles) await step('trust rotate DIR ROLE', { DIR, ROLE })
      await step('trust revoke DIR NAME --role ROLE', { DIR, NAME: 'bill', ROLE: 'targets' })
      await leastwise(sign(DIR, 'bill'))
      await step('trust rotate DIR snapshot', { DIR })
      await step('trust rotate DIR timestamp', { DIR })
      await openRunbook('Signing keys', atManager)('trust renew DIR --replace', { DIR })
      if (roles.includes('root')) {
        for (const file of ['trust.json', 'trust-begun']) rmSync(join(disk, file))
        trust = newTrust()
      }

      // Verify
      const also = async (): Promise<void> => {
        expect((await operate(['trust', 'renew', stolen, '--replace', ...atManager])).stderr).toContain(
          'PUBLICATION_BEHIND',
        )
        expect(await runBoth()).toEqual(['bill'])
        const fromThief = systemTrust({
          file: join(tempDir(), 'seen'),
          source: directorySource(join(stolen, 'public')),
        })
        await expect((await createTrust(newTrust().root, fromThief)).refresh()).rejects.toThrowCode('METADATA_UNSIGNED')
        expect(await leastwise(['trust', 'ls', DIR])).not.toContain('refund')
      }
      await expectRecovery({ members: [worker], value: 'old', also })
    },
  )

  it.each(['reader', 'rescue'])(
    'opens no new value with a stolen %s key, or with the zone key from it',
    async (kind) => {
      const { manager, DIR, atManager, runbook, startWorker, expectRecovery } = await openSignedCluster()
      const seal = async (value: string) =>
        await leastwise(['secret', 'seal', 'db', '--trust', DIR, ...atManager], value)
      await leastwise(['trust', 'init', DIR, '--zone', 'pay'])
      const { stdout: readerKey } = await operate(['trust', 'reader', 'add', DIR, 'pay', 'ours'])
      await seal('old')
      await manager().secrets.grant('db', { zone: 'pay' })
      const worker = await startWorker({ readerKey })
      expect(String(await worker.secrets.get('db'))).toBe('old')
      await worker.close()
      const readValue = async (key: string) => await decrypt(readFileSync(join(DIR, 'sealed/pay/db.age')), key)

      // Steal
      const stolen = readFileSync(join(DIR, `pay.${kind}.key`), 'utf8')
      const zoneKey = await openZoneKey(DIR, stolen)

      // Derive
      expect(await readValue(zoneKey)).toBe('old')

      // Recover
      const step = runbook('Reader keys and rescue keys')
      const values = { DIR, ZONE: 'pay', NAME: 'first', NEW: (await createAgeKey()).recipient }
      await step(
        kind === 'reader' ? 'trust reader rm DIR ZONE NAME' : 'trust zone DIR ZONE --rescue NEW --replace',
        values,
      )
      await step('secret seal --again --trust DIR --zone ZONE', values)
      expect(await leastwise(['trust', 'status', DIR])).toContain('a removed key could read')
      await seal('new')

      // Verify
      const also = async (): Promise<void> => {
        await expect(openZoneKey(DIR, stolen)).rejects.toThrow(AggregateError)
        await expect(readValue(zoneKey)).rejects.toThrow('no identity matched')
        await using agent = await startWorker({ readerKey })
        expect(String(await agent.secrets.get('db'))).toBe('new')
        expect(await leastwise(['trust', 'status', DIR])).not.toContain('a removed key could read')
      }
      await expectRecovery({ members: [worker], value: 'old', also })
    },
  )
})
