import { type AuthorityState, clusterAuthority, type FoundedAuthority } from 'leastwise/identity/parts'
import { beforeAll, describe, expect, it } from 'vitest'
import { issuingPartsOf } from '../../../../blocks/membership/src/rotation/bundles.ts'
import {
  apply,
  crossed,
  founded,
  foundedOn,
  start,
  type TestRoot,
  testRoot,
} from '../../../../test/blocks/membership/support/rotation-support.ts'
import { decideUrgentStart } from '../../../packages/manager/src/state/parts/identity/end-bridges.ts'

const NOW = Date.UTC(2026, 10, 21, 12)
let roots: readonly TestRoot[]
let twice: FoundedAuthority

beforeAll(async () => {
  roots = await Promise.all([1, 2, 3, 4].map(async (number) => await testRoot(`swarm-ca-${number}`, NOW)))
  twice = foundedOn(roots[0]!, NOW)
  for (const at of [1, 2]) {
    const now = NOW + at
    const started = apply(twice, start(roots[at]!, await crossed(roots[at]!, roots[at - 1]!, now), now))
    twice = founded(apply(started, { type: 'begin-reissue', now }, { type: 'finish-rotation', members: [], now }))
  }
})

const decide = async (state: FoundedAuthority, next: TestRoot, keptBridges = 1) =>
  decideUrgentStart(state, { ...start(next, await crossed(next, roots[2]!, NOW), NOW + 3), keptBridges })

describe('the start of an exposed rotation', () => {
  it.each([0, 1])('keeps the newest %i of two bridges', async (kept) => {
    const events = await decide(twice, roots[3]!, kept)
    expect(events.map(({ type }) => type)).toEqual(['rotation-started', 'rotation-finished', 'rotation-started'])
    const { intermediates } = issuingPartsOf(
      founded(events.reduce<AuthorityState>(clusterAuthority.evolve, twice)),
      NOW + 3,
    )
    expect(intermediates.map(({ pem }) => pem)).toEqual(twice.bridges.slice(0, kept).map((one) => one.crossSigned))
  })

  it('is one event if the chains have room', async () => {
    expect(await decide({ ...twice, bridges: twice.bridges.slice(0, 1) }, roots[3]!)).toHaveLength(1)
  })

  it('refuses a return to the root whose bridge it would end', async () => {
    await expect(decide(twice, roots[0]!)).rejects.toThrowCode('ROTATION_TARGET_UNFIT')
  })

  it('is refused if readers would skip its first event, because the root has not signed itself', async () => {
    const root = { ...twice.roots[0], certificate: twice.bridges[0]!.crossSigned }
    await expect(decide({ ...twice, roots: [root] }, roots[3]!)).rejects.toThrowCode('ROTATION_BRIDGED')
  })
})
