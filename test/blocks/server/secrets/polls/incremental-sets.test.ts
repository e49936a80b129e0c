import { expect, it } from 'vitest'
import { decodeAnswer } from '../../../../../packages/secrets/src/wire/answer.ts'
import { openBesideMockCa } from '../../../worker/mock-ca.ts'

/** The node `a` has the task `service`, and has got its first set. */
async function setUp() {
  const scene = await openBesideMockCa()
  const fetchSet = async (cursor: string, nodeId = 'a') => {
    const { type, resultsIn, changes } = decodeAnswer(await scene.send(nodeId, { cursor }), nodeId, cursor).set!
    const lines = changes.map(({ action, item }) => {
      if (action === 'remove') return `remove ${item.kind}`
      return item.kind === 'task' ? item.task.taskId : item.secret.value.expose((bytes) => String(Buffer.from(bytes)))
    })
    return { cursor: resultsIn, text: `${type}: ${lines.join(', ')}` }
  }
  await scene.secrets.put('card', '4242')
  await scene.grant('service', 'a')
  const grantBill = async (nodeId: string) =>
    await scene.secrets.grant({ taskId: 'bill', nodeId, files: { key: 'card' } })
  return { ...scene, fetchSet, grantBill, cursor: (await fetchSet('')).cursor }
}

it('a known cursor gets only the changes, also after a lost response', async () => {
  const { secrets, fetchSet, grantBill, cursor, all } = await setUp()
  await grantBill('a')
  expect((await fetchSet(cursor)).text).toBe('incremental: 4242, bill')
  await secrets.put('card', '5555')
  const repeated = await fetchSet(cursor)
  expect(repeated.text).toBe('incremental: 5555, bill')
  expect(all('secrets-sent').at(-1)).toHaveProperty('secrets.length', 1)
  await secrets.release('bill')
  expect((await fetchSet(repeated.cursor)).text).toBe('incremental: remove task, remove secret')
})

it('a new task gets a value again that the worker may have wiped', async () => {
  const { grant, fetchSet, cursor } = await setUp()
  await grant('job', 'a')
  expect((await fetchSet(cursor)).text).toBe('incremental: one, job')
})

it("an unknown cursor, or that of another node, gets the node's own complete set", async () => {
  const { fetchSet, grantBill, cursor } = await setUp()
  await grantBill('b')
  expect((await fetchSet('unknown')).text).toBe('complete: one, service')
  expect((await fetchSet(cursor, 'b')).text).toBe('complete: 4242, bill')
})

it.each(['', 'other'])('a worker with the cursor %j refuses the changes since another one', async (ownCursor) => {
  const { send, grantBill, cursor } = await setUp()
  await grantBill('a')
  const answer = await send('a', { cursor })
  expect(() => decodeAnswer(answer, 'a', ownCursor)).toThrowCode('ASSIGNMENT_INVALID')
})

it('a remembered view follows the zones of its node and of its secrets', async () => {
  const { ca, secrets, grant, poll } = await openBesideMockCa()
  await secrets.setZones('db', ['pay'])
  await grant('job', 'pay-1')
  expect((await poll('pay-1')).values).toBe(1)
  ca.node.mockResolvedValue({ zone: 'web' })
  expect((await poll('pay-1')).values).toBe(0)
  await secrets.setZones('db', ['web'])
  expect((await poll('pay-1')).values).toBe(1)
})
