import { memoryStore } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { describe, expect, it } from 'vitest'
import { decodeAnswer } from '../../../../packages/secrets/src/wire/answer.ts'
import { until } from '../../../support/until.ts'
import { addNode, openCluster, openWorkerIdentity, startReceiver } from '../support.ts'

const idOf = (number: number): string => String(number).padStart(25, 'e')

async function openWithEvictions() {
  const cluster = await openCluster()
  await Promise.all(Array.from({ length: 100 }, async (_, at) => await cluster.ca.evict(idOf(at))))
  return cluster
}

describe('the evictions in a response of secrets.assignments', () => {
  it('are only the new ones for a worker that sends held, and all for a worker of 0.7 that sends the tag', async () => {
    const { ca, secrets } = await openWithEvictions()
    const worker = await addNode(ca)
    const { tag, held } = decodeAnswer(await secrets.assignments(worker), worker.nodeId)
    expect(held).toMatch(/^[a-z0-9.]{1,64}$/)
    const [continued, whole] = [secrets.assignments(worker, held), secrets.assignments(worker, tag ?? '')]
    await ca.evict(idOf(100))
    // The hour of the mark may have ended, which answers the first call at once.
    expect((await continued).length).toBeLessThan(500)
    expect(decodeAnswer(await whole, worker.nodeId).evictions).toBe(await ca.evictions())
  })

  it('stay small for receiveSecrets, are whole after a refused list, and tell it of its eviction', async () => {
    const { ca, secrets } = await openWithEvictions()
    const identity = await openWorkerIdentity(() => ca)
    const areWhole: boolean[] = []
    const ask = async (after: string): Promise<string> => {
      if (areWhole.length > 0) await ca.evict(areWhole.length < 4 ? idOf(100 + areWhole.length) : identity.nodeId)
      const answer = await secrets.assignments(identity, after)
      const count = areWhole.push(answer.length > 1000)
      return count === 2 ? JSON.stringify({ ...(JSON.parse(answer) as object), evictions: 'AAAA' }) : answer
    }
    const { ended, errors } = startReceiver({ identity, ask })
    expect(await ended).toBe('evicted')
    expect(areWhole).toEqual([true, false, true, false, false])
    expect(errors.map(({ code }) => code)).toEqual(['EVICTION_LIST_MALFORMED'])
  })

  it.each(['mock', 'copy'])('are always whole for a %s of an identity with its own updateEvictions', async (kind) => {
    const { ca, secrets } = await openWithEvictions()
    const real = await openWorkerIdentity(() => ca)
    const { nodeId, clusterId, clientOptions, renewNow } = real
    const lists: string[] = []
    const updateEvictions = async (list: string): Promise<void> => {
      if (lists.push(list) === 1) await ca.evict(idOf(100))
    }
    const ask = async (after: string): Promise<string> => await secrets.assignments({ nodeId, clusterId }, after)
    startReceiver({ identity: { ...(kind === 'copy' && real), nodeId, clientOptions, renewNow, updateEvictions }, ask })
    expect(await until('the second list', () => lists[1] ?? null)).toBe(await ca.evictions())
  })

  it('stay small behind a route that accepts only the form of after that 0.7 sent', async () => {
    const { ca, secrets } = await openWithEvictions()
    const identity = await openWorkerIdentity(() => ca)
    const areWhole: boolean[] = []
    const ask = async (after: string): Promise<string> => {
      if (!/^([0-9a-f]{32}\.\d{13})?$/.test(after)) throw new Error('the route refuses this form')
      if (areWhole.length > 0) await ca.evict(areWhole.length < 3 ? idOf(100 + areWhole.length) : identity.nodeId)
      const answer = await secrets.assignments(identity, after)
      areWhole.push(answer.length > 1000)
      return answer
    }
    const { ended, errors } = startReceiver({ identity, ask })
    expect([await ended, errors, areWhole]).toEqual(['evicted', [], [true, false, false, false]])
  })

  it('come from the method evictions of a proxy around the CA', async () => {
    const { ca, unlockKey } = await openCluster()
    const evictions = async (): Promise<string> => await Promise.resolve('of the host')
    const proxy = new Proxy(ca, {
      get: (real, name): unknown => (name === 'evictions' ? evictions : Reflect.get(real, name)),
    })
    await using secrets = await openSecrets({ store: memoryStore(), unlockKey, ca: proxy })
    const worker = await addNode(ca)
    expect(decodeAnswer(await secrets.assignments(worker), worker.nodeId).evictions).toBe('of the host')
  })
})
