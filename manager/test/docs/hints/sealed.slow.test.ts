import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createAgeKey, directorySource, systemTrust } from 'leastwise/trust/node'
import { describe, expect, it, vi } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { DAY_MS, MINUTE_MS } from '../../manager/nodes/restore/restore-bed.ts'
import { follow, openCluster, run, VIEWS } from './support.ts'

/** The operators' directory has two zones, so that a command has to name one. */
async function openSealedCluster(view?: (typeof VIEWS)[number]) {
  const [cluster, values] = [await openCluster(view), { DIR: join(tempDir(), 'trust'), ZONE: 'pay' }]
  await run('trust init DIR --zone ZONE', values)
  await run(`trust zone DIR bank --rescue ${(await createAgeKey()).recipient}`, values)
  const seal = async (name: string, value: string) =>
    await run(`secret seal ${name} --trust DIR --zone ZONE`, values, value)
  await seal('card', 'one')
  await run('secret grant card --zone pay')
  const createToken = async () => (await cluster.manager().tokens.create({ role: 'worker', zone: 'pay' })).token
  const addReader = async (name: string, readerKey = readFileSync(join(values.DIR, 'pay.reader.key'), 'utf8')) => {
    const { id, agent } = await cluster.start(name, { token: await createToken(), readerKey })
    const has = async (value: string) =>
      await cluster.soon(value, async () => (await agent.secrets.get('card').then(String, String)) === value)
    return { id, has }
  }
  return { ...cluster, values, seal, createToken, addReader }
}

describe.each(VIEWS)('the hint of %s', (view) => {
  it('sends a sealed value again, and brings no removed secret back', async () => {
    const { values, seal, addReader, backUp, cure } = await openSealedCluster(view)
    const { has } = await addReader('reader')
    await has('one')
    await seal('removed', 'egret')
    await run('secret rm removed')
    const restore = await backUp()
    await seal('card', 'two')
    await has('two')
    await restore()
    await cure('of the sealed secret', 'secret seal', values)
    await (await addReader('later')).has('two')
    expect(await run('secret ls')).not.toContain('removed')
  })

  it('renews the metadata, and keeps the sealed values', async () => {
    const { values, addReader, cure } = await openSealedCluster(view)
    const { now } = Date
    using _now = vi.spyOn(Date, 'now').mockImplementation(() => now() + 12 * DAY_MS)
    await cure('The signed metadata', 'trust renew', values)
    await (await addReader('reader')).has('one')
  })

  it('shows the metadata that a node cannot refresh', async () => {
    const { bed, values, start, createToken, problem } = await openSealedCluster(view)
    const fetch = vi.fn(directorySource(join(values.DIR, 'public')).fetch)
    const root = readFileSync(join(values.DIR, 'public/root.json'))
    const trust = { root, ...systemTrust({ file: join(tempDir(), 'seen'), source: { fetch } }) }
    await start('node', { token: await createToken(), trust })
    fetch.mockRejectedValue(new Error('the mirror is down'))
    await bed.advance(10 * MINUTE_MS)
    expect(await follow(await problem('cannot refresh'), 'trust status', values)).toContain('timestamp')
  })
})

it('the steps after a theft remove the reader key before they seal a value, and keep the other readers', async () => {
  const { values, addReader, isEvicted, expectKept } = await openSealedCluster()
  const key = await run('trust reader add DIR ZONE second', values)
  const [stolen, kept] = [await addReader('stolen'), await addReader('kept', key)]
  await stolen.has('one')
  const steps = await run(`node blast-radius ${stolen.id}`)
  expect(steps).toMatch(/node rm.*trust reader rm.*secret seal/s)
  await follow(steps, 'node rm')
  await follow(await follow(steps, 'trust reader rm', { ...values, READER: 'first' }), 'secret seal --again', values)
  await kept.has('one')
  await follow(steps, 'secret seal', values, 'two')
  await kept.has('two')
  expect(isEvicted(stolen.id)).toBe(true)
  expect(await run('trust status DIR', values)).not.toContain('a removed key could read')
  await expectKept()
})
