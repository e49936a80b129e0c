import { randomBytes } from 'node:crypto'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { createUnlockKey, openManager } from 'leastwise'
import { expect, it } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { answerOf, operate } from '../../cluster/support/operator-command.ts'

async function scene() {
  const directory = tempDir()
  const data = join(directory, 'manager')
  const manager = await openManager({ directory: data, listen: '127.0.0.1:0' })
  const run = async (words: string, input = '') => await operate([...words.split(' '), '--data', data], input)
  return { directory, data, manager, run, [Symbol.asyncDispose]: manager.close }
}

it('"status", "secret inspect" and the metrics show an expired secret, but the manager\'s state stays "ready"', async () => {
  await using here = await scene()
  const { manager, run } = here
  await manager.secrets.create({ name: 'db', value: 'first' })
  expect((await run('status')).stdout).toMatch(/^Cluster \w+ is ready\.$/m)
  expect(manager.metrics()).toContain('leastwise_conditions{kind="secret-expired"} 0\n')
  // Under load the instant may pass before the update is decided.
  for (let ms = 50; manager.secrets.inspect('db').valueVersion === 1; ms *= 2)
    await manager.secrets.update('db', 'second', { expiresInMs: ms }).catch(() => undefined)
  await until('the value expires', () => manager.secrets.inspect('db').conditions?.length === 1)

  const line = /^! The value of the secret db expired at /m
  expect((await run('status')).stdout).toMatch(line)
  expect((await run('status')).stdout).toMatch(/^Cluster \w+ is degraded\.$/m)
  expect((await run('secret inspect db')).stdout).toMatch(line)
  expect(answerOf(await run('status --json'))).toMatchObject({
    ...{ state: 'ready', degraded: true },
    conditions: [{ kind: 'secret-expired', secret: 'db', version: 2 }],
  })
  expect(manager.metrics()).toContain('leastwise_conditions{kind="secret-expired"} 1\n')
  expect(manager.metrics()).toContain('leastwise_condition_start_timestamp_seconds{kind="secret-expired",secret="db"} ')
  expect(manager.metrics()).toContain('leastwise_events_total{event="condition-began"} 1\n')

  await manager.secrets.update('db', 'third')
  expect(answerOf(await run('status --json'))).toMatchObject({ degraded: false, conditions: [] })
})

it('a replaced secret stays restricted to the same zones and services, unless new restrictions are given', async () => {
  await using here = await scene()
  const { manager, run } = here
  await manager.secrets.create({ name: 'db', value: 'first', zone: 'eu', service: 'shop' })
  const replaced = await manager.secrets.create({ name: 'db', value: 'second', zone: 'us', replace: true })
  expect(replaced).toMatchObject({ zones: ['us'], services: ['shop'] })
  expect(await manager.secrets.create({ name: 'db', value: 'second', replace: true })).toMatchObject({
    id: replaced.id,
  })
  expect((await run('secret create db --replace', 'third')).stderr).toContain('stays limited to zone us; service shop')
  expect(manager.secrets.inspect('db')).toMatchObject({ sizeBytes: 5, zones: ['us'], services: ['shop'] })
})

it('a backup does not contain an old secret version that an update removed from the version history just before the backup', async () => {
  await using here = await scene()
  const { manager, run, directory } = here
  await manager.autolock.on({ unlockKey: createUnlockKey() })
  await manager.secrets.create({ name: 'db', value: randomBytes(200_000) })
  for (const value of ['b', 'c', 'd']) await manager.secrets.update('db', value)
  await run(`backup ${join(directory, 'backup')}`)
  expect(statSync(join(directory, 'backup')).size).toBeLessThan(100_000)
})
