// Follows "Restore an older trust directory" of manager/docs/operations/recovery.md.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { copyOf } from '../../../test/recovery/support/blocks-cluster.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { operate } from '../cluster/support/operator-command.ts'
import { openManagerCluster } from './support/manager-cluster.ts'
import { leastwise, openRunbook } from './support/runbook.ts'

const [PAGE, HEADING] = ['recovery.md', 'Restore an older trust directory']

it('an older backup replaces the publication, and a running worker gets no revoked work and no older value', async () => {
  const { manager, directory, invite, start } = await openManagerCluster()
  const [lost, atManager] = [join(tempDir(), 'trust'), ['--data', directory]]
  const sign = async (trust: string, name: string, flags: readonly string[]) =>
    await leastwise(['trust', 'sign', trust, name, '--handler', name, ...flags])
  const seal = async (trust: string, value: string) =>
    await leastwise(['secret', 'seal', 'db', '--trust', trust, ...atManager], value)
  await leastwise(['trust', 'init', lost, '--zone', 'pay'])
  await leastwise(['trust', 'reader', 'add', lost, 'pay', 'retired'])
  for (const name of ['bill', 'refund']) await sign(lost, name, atManager)
  await seal(lost, 'old')
  await manager().secrets.grant('db', { zone: 'pay' })
  const DIR = copyOf(lost)

  // The worker sees versions that are far ahead of the backup.
  await leastwise(['trust', 'revoke', lost, 'refund', ...atManager])
  await leastwise(['trust', 'reader', 'rm', lost, 'pay', 'retired', ...atManager])
  await sign(lost, 'report', atManager)
  for (let count = 0; count < 6; count += 1) await leastwise(['trust', 'renew', lost, 'targets', ...atManager])
  await seal(lost, 'new')
  const readerKey = readFileSync(join(lost, 'pay.reader.key'), 'utf8')
  const worker = await start({ token: (await invite()).token, readerKey })
  const HANDLERS = ['bill', 'refund', 'report', 'audit']
  const ran: string[] = []
  for (const handler of HANDLERS) worker.run(handler, () => void ran.push(handler))
  const runAll = async (): Promise<readonly string[]> => {
    for (const handler of HANDLERS)
      await manager().tasks.ended((await manager().tasks.create({ handler, nodeId: worker.id })).id)
    return ran.splice(0)
  }
  expect(await runAll()).toEqual(['bill', 'report'])
  expect(String(await worker.secrets.get('db'))).toBe('new')

  const { stderr } = await operate(['trust', 'renew', DIR, '--replace', ...atManager])
  expect(stderr).toContain('PUBLICATION_BEHIND')
  expect(stderr).toContain(`manager/docs/operations/${PAGE}#${HEADING.toLowerCase().replaceAll(' ', '-')}`)

  const [alone, withManager] = [openRunbook(HEADING, [], PAGE), openRunbook(HEADING, atManager, PAGE)]
  await alone('trust revoke DIR NAME', { DIR, NAME: 'refund' })
  await alone('trust reader rm DIR ZONE NAME', { DIR, ZONE: 'pay', NAME: 'retired' })
  for (const name of ['report', 'audit']) await sign(DIR, name, [])
  for (const ROLE of ['targets', 'snapshot', 'timestamp']) await alone('trust rotate DIR ROLE', { DIR, ROLE })
  expect(await withManager('trust renew DIR --replace', { DIR })).toMatch(/brings back: .*audit/)
  expect(await runAll()).toEqual(['bill', 'report', 'audit'])
  await seal(DIR, 'newest')
  await withManager('secret seal --again --trust DIR --zone ZONE', { DIR, ZONE: 'pay' })
  await expect.poll(async () => String(await worker.secrets.get('db')), { timeout: 30_000 }).toBe('newest')
})
