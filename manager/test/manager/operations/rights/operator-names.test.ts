import { createNodeKey } from 'leastwise/identity/node/parts'
import { createCsr } from 'leastwise/identity/parts'
import { createTestbed } from 'leastwise/testing'
import { expect, it } from 'vitest'

it("no operator is removed by a text that is one operator's name and begins the id of another", async () => {
  await using bed = createTestbed()
  const { operators } = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:4242' })
  const issue = async (name: string) => await operators.issue({ name, csr: (await createCsr(createNodeKey())).pem })
  const prefix = (await issue('first')).id.slice(0, 12)
  const second = await issue(prefix)
  const activeNames = () => operators.list().flatMap(({ name, state }) => (state === 'active' ? name : []))
  await expect(operators.remove(prefix)).rejects.toThrowCode('NOT_FOUND')
  expect(activeNames()).toHaveLength(2)
  await operators.remove(second.id)
  expect(activeNames()).toEqual(['first'])
  await operators.remove(prefix)
  expect(activeNames()).toEqual([])
})

it('an operator cannot prevent its removal by naming another operator after its id', async () => {
  await using bed = createTestbed()
  const { operators } = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:4242' })
  const issue = async (name: string) => await operators.issue({ name, csr: (await createCsr(createNodeKey())).pem })
  const { id } = await issue('thief')
  await issue(id)
  await operators.remove(id)
  expect(operators.list().flatMap(({ name, state }) => (state === 'removed' ? name : []))).toEqual(['thief'])
})
