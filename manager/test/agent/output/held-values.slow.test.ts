import { once } from 'node:events'
import { Secret } from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'
import { selectHeldValues } from '../../../packages/agent/src/output/held-values.ts'
import { createSecretMask, maskMessage } from '../../../packages/agent/src/output/secret-mask.ts'
import { openAgentBed } from '../../cluster/support/agent-bed.ts'

const URL = 'postgres://shop:plum-and-pepper@db.example/shop'
const secretsOf = (...texts: readonly string[]) => texts.map((text) => Secret.copyOf(Buffer.from(text)))
const held = (texts: readonly string[], task = { isFunction: false, hasReaderKey: false }) =>
  selectHeldValues(() => secretsOf(...texts).map((value) => ({ value })), { own: [], ...task })

describe('masking of the values that a node holds beside those of a task', () => {
  it("a function's error shows no granted value and no value of another task, and its successful result is unchanged", async () => {
    const { bed, manager, join } = await openAgentBed()
    const agent = await join('agent', { zone: 'api' })
    await manager.secrets.import(`URL=${URL}\nPIN=otter\nSIZE=50`, { grant: { zone: 'api' } })
    await manager.secrets.create({ name: 'other', value: 'correct horse' })
    const text = async () => `${Object.values(await agent.secrets.env()).join(' ')} correct horse`
    agent.run('wait', async (_task, { signal }) => {
      await once(signal, 'abort')
    })
    agent.run('throw', async () => {
      throw new Error(await text())
    })
    agent.run('return', async ({ spec }) => ({ exitCode: Number(spec), message: await text() }))
    await bed.advance(1000)
    await manager.tasks.create({ handler: 'wait', secrets: { other: 'other' } })
    await bed.advance(1000)
    const run = async (handler: string, spec = 0) =>
      (await manager.tasks.ended((await manager.tasks.create({ handler, spec })).id)).message
    expect(await run('throw')).toBe('the handler failed: *** 50 *** ***')
    expect(await run('return', 1)).toBe('*** 50 *** ***')
    expect(await run('return', 0)).toBe(await text())
  })

  it("an error keeps the settings of an imported file, and shows neither its passwords nor the task's own setting", async () => {
    const { bed, manager, join } = await openAgentBed()
    const agent = await join('agent', { zone: 'api' })
    const file = 'STAGE=production\nBUCKET=shop-invoice-files\nDB=plum-and-pepper\nDB_PASSWORD=swordfish'
    await manager.secrets.import(file, { grant: { zone: 'api' } })
    await manager.secrets.create({ name: 'own', value: 'Europe/Berlin' })
    agent.run('throw', async () => {
      const { STAGE, BUCKET, DB, DB_PASSWORD } = await agent.secrets.env()
      throw new Error([STAGE, BUCKET, DB, DB_PASSWORD, 'Europe%2FBerlin'].join(' '))
    })
    await bed.advance(1000)
    const { id } = await manager.tasks.create({ handler: 'throw', secrets: { own: 'own' } })
    expect((await manager.tasks.ended(id)).message).toBe(
      'the handler failed: production shop-invoice-files *** *** ***',
    )
  })

  it("the name of its secret decides whether another task's value is a setting", async () => {
    const { bed, manager, join } = await openAgentBed()
    const agent = await join('agent', { zone: 'api' })
    await manager.secrets.import('DB_PASSWORD=Meadow-Spring-2040\nBUCKET=shop-invoice-files\nREGION=eu-west-2')
    agent.run('wait', async (_task, { signal }) => {
      await once(signal, 'abort')
    })
    agent.run('throw', () => {
      throw new Error('Meadow-Spring-2040 shop-invoice-files eu-west-2')
    })
    await bed.advance(1000)
    const secrets = { a: 'DB_PASSWORD', b: 'BUCKET', c: 'REGION' }
    await manager.tasks.create({ handler: 'wait', secrets })
    await bed.advance(1000)
    const { id } = await manager.tasks.create({ handler: 'throw' })
    expect((await manager.tasks.ended(id)).message).toBe('the handler failed: *** shop-invoice-files eu-west-2')
  })

  it.each([
    ...['true', 'production\n', 'PRODUCTION', 'Düsseldorf', 'postgresql', '3000', '123456789012', '1.12.3', '30000ms'],
    ...['eu-central-1', 'us-east-1a', 'shop_production', 'db1.k8s.example', '192.168.100.200:5432', 'redis:6379'],
    ...['https://s3.eu-west-1.example/v2/', 'http://localhost:3000', 'a.example:9092,b.example:9092', 'en_US.UTF-8'],
    ...['/var/lib/app', 'Europe/Berlin', 'noreply@shop.example', 'backups-2024', 'store_2024', 'postgres-5432'],
  ])('does not mask the setting %j, except on a node with a reader key', (value) => {
    const text = `<${value}>`
    expect(maskMessage([], text, held([value], { isFunction: true, hasReaderKey: false }).error)).toBe(text)
    if (value.length >= 16)
      expect(maskMessage([], text, held([value], { isFunction: true, hasReaderKey: true }).error)).toBe('<***>')
  })

  it.each([
    ...['hunter22', 'h3Ron!7x', 'qHxLwPzRkV', 'xkqwrtpzmfda', 'correcthorsebatterystaple', 'plum-and-pepper'],
    ...['correct horse', '4111111111111111', '4111-1111-1111-1111', 'admin:swordfish', 'redis://:otter@cache.example'],
    ...['9f86d081884c7d65', '550e8400-e29b-41d4-a716-446655440000', 'sk_live_4eC39HqLyjWD', 'AKIA2E0A8F3B244C9986'],
    ...['https://hooks.example/T024/a8Kd93jXq', 'https://api.example/?key=otter', 'https://otter@git.example'],
  ])('masks the value %j, which does not look like a setting', (value) => {
    expect(maskMessage([], `<${value}>`, held([value]).output)).toBe('<***>')
  })

  it("masks a whole value that contains one of the task's own values", () => {
    expect(maskMessage(secretsOf('shop'), `at ${URL}, as shop`, held([`${URL}\n`]).error)).toBe('at ***, as ***')
  })

  it.each([
    String.raw`a\"b/c\\d\n&é🔑`,
    String.raw`a\"b\/c\\d\n\u0026\u00E9\ud83d\udd11`,
    'a%22b%2Fc%5Cd%0A%26%C3%A9%F0%9F%94%91',
    'a%22b/c%5cd%0a&é🔑',
  ])('masks a value that is escaped as %s, and leaves the other text as it is', (escaped) => {
    const values = held(['a"b/c\\d\n&é🔑']).output
    const other = String.raw`\n %20 100% \u12 \ud83d \q `
    const bytes = Buffer.from(escaped)
    expect(maskMessage([], `${other}${escaped}${other}${escaped}`, values)).toBe(`${other}***${other}***`)
    for (let at = 0; at < bytes.length; at += 1) {
      const mask = createSecretMask([], values)
      const chunks = [other, bytes.subarray(0, at), bytes.subarray(at), other]
      const shown = chunks.map((chunk) => String(Buffer.from(mask.next(Buffer.from(chunk)))))
      expect(shown).toEqual([other, String(bytes.subarray(0, at)), '***', other])
    }
  })

  it("masks a task's own value in the JSON of an error, and not in that of a result", async () => {
    const { bed, manager, join } = await openAgentBed()
    const agent = await join('agent', { zone: 'api' })
    await manager.secrets.create({ name: 'key', value: 'first line\nsecond line' })
    agent.run('log', (task) => ({ exitCode: Number(task.spec), message: JSON.stringify(String(task.secret('key'))) }))
    await bed.advance(1000)
    const run = async (spec: number) => {
      const { id } = await manager.tasks.create({ handler: 'log', spec, secrets: { key: 'key' } })
      return (await manager.tasks.ended(id)).message
    }
    expect([await run(1), await run(0)]).toEqual(['"***"', '"first line\\nsecond line"'])
  })

  it('a task cannot tell a right beginning of a value from a wrong one', () => {
    for (const value of [URL, URL.repeat(200).concat('!')]) {
      const guess = Buffer.from(value.slice(0, -1))
      expect(createSecretMask([], held([value]).output).next(guess)).toEqual(guess)
    }
  })

  it('masks the rest of a value that is split across chunks', () => {
    for (let at = 0; at < URL.length; at += 1) {
      const mask = createSecretMask([], held([URL]).output)
      const shown = [`<${URL.slice(0, at)}`, `${URL.slice(at)}>`, 'end'].map((chunk) => mask.next(Buffer.from(chunk)))
      expect(String(Buffer.concat([...shown, mask.end()]))).toBe(`<${URL.slice(0, at)}***>end`)
    }
  })

  it.each([
    ['output', true, false, 8],
    ['error', false, false, 8],
    ['error', true, false, 4],
    ['error', true, true, 16],
    ['output', false, true, 16],
  ] as const)(
    'in the %s (function: %s, reader key: %s) a value needs %i bytes',
    (place, isFunction, hasReaderKey, bytes) => {
      const values = ['+'.repeat(bytes - 1), '#'.repeat(bytes)]
      expect(maskMessage([], values.join(' '), held(values, { isFunction, hasReaderKey })[place])).toBe(
        `${values[0]} ***`,
      )
    },
  )
})
