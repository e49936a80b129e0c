import { createUnlockKey, type Manager } from 'leastwise'
import type { Store } from 'leastwise/identity/node'
import type { OperatorRights } from 'leastwise/operator'
import { describe, expect, it } from 'vitest'
import { testStore } from '../../../../../test/support/test-store.ts'
import { replicasIn, secretNames } from '../../../support/replicas.ts'
import { openOperatorRig, outcomeOf } from './operator-rig.ts'

/** No other record of these tests is as large as one with this value. */
const VALUE = 'x'.repeat(30_000)

/** Opens two replicas. While the first one is writing `VALUE` to the store, the second one can overtake it. */
async function openReplicas() {
  const { store } = testStore()
  const unlockKey = createUnlockKey()
  const overtaking: ((second: Manager) => Promise<unknown>)[] = []
  const append: Store['append'] = async (name, index, record) => {
    if (record.length > VALUE.length) await overtaking.shift()?.(second)
    return await store.append(name, index, record)
  }
  const { manager: first, issue } = await openOperatorRig({ store: { ...store, append }, unlockKey })
  const second = await replicasIn({ options: () => ({ store }) }).open({ unlockKey })
  /** Creates a secret through the first replica, which has admitted the request when `meanwhile` runs. */
  const createSecret = async (operator: Awaited<ReturnType<typeof issue>>, meanwhile: (typeof overtaking)[number]) => {
    overtaking.push(meanwhile)
    const outcome = await outcomeOf(operator.secrets.create({ name: 'held', value: VALUE }))
    expect(overtaking).toEqual([])
    // After this write, the replica has read all earlier entries.
    await first.tokens.create({ role: 'worker' })
    return { outcome, secrets: secretNames(first) }
  }
  return { issue, createSecret }
}

describe.each<readonly [string, OperatorRights]>([
  ['an operator with all rights', {}],
  ['the operator of a zone', { zone: 'api' }],
])('a request of %s that waits for the store', (_who, rights) => {
  it.each([
    ['the operator', 'writer', { outcome: 'PEER_EVICTED', secrets: [] }],
    ['the issuer of its certificate, with revocation', 'issuer', { outcome: 'PEER_EVICTED', secrets: [] }],
    ['another operator', 'other', { outcome: 'ok', secrets: ['held'] }],
  ])('is authorized again if another replica removes %s', async (_whom, removed, expected) => {
    const { issue, createSecret } = await openReplicas()
    await issue('other')
    const writer = await issue('writer', rights, (await issue('issuer')).operators)
    const remove = async ({ operators }: Manager) =>
      await operators[removed === 'issuer' ? 'revoke' : 'remove'](removed)
    expect(await createSecret(writer, remove)).toEqual(expected)
  })
})
