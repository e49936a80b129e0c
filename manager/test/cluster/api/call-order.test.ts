import { createTestbed } from 'leastwise/testing'
import { afterAll, expect, it } from 'vitest'

const testbed = createTestbed()
const { secrets, services } = await testbed.openManager({ directory: 'manager', listen: '127.0.0.1:1' })
afterAll(async () => await testbed.close())

it('a manager changes a secret in the order of the calls, also after a refusal', async () => {
  const create = async (name: string, replace = false) => await secrets.create({ name, value: '1', replace })
  await Promise.all([create('a'), create('b')])
  await Promise.all([secrets.remove('a'), create('a'), create('b', true), secrets.remove('b')])
  const calls = [secrets.remove('c'), create('c'), secrets.update('c', '2')]
  expect((await Promise.allSettled(calls)).map(({ status }) => status)).toEqual(['rejected', 'fulfilled', 'fulfilled'])
  expect(secrets.list().map(({ name, valueVersion }) => `${name} ${valueVersion}`)).toEqual(['a 1', 'c 2'])
})

it('a manager changes a service in the order of the calls', async () => {
  const apply = async (replicas: number) => await services.apply({ name: 'shop', handler: 'shop', replicas })
  await apply(1)
  await Promise.all([apply(2), services.remove('shop')])
  expect(services.list()).toEqual([])
})
