// Which retired roots keep their open connections, and for how long.
import { type Certificate, selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, systemPorts } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { crossSignRoot } from '../../../../blocks/external/src/ca/cross-sign.ts'
import { trackRootGrace } from '../../../../blocks/machine/src/services/root-grace.ts'
import { wrong } from '../support.ts'

async function createRoot() {
  const key = createNodeKey()
  return { key, root: await selfSignedRoot(key, { ...systemPorts, commonName: crypto.randomUUID() }) }
}
type Root = Awaited<ReturnType<typeof createRoot>>

async function crossSign({ root }: Root, issuer: Root): Promise<Certificate> {
  const terms = { serial: systemPorts.random.bytes(20), now: Date.now(), verifier: systemPorts.verifier }
  return await crossSignRoot({ root, issuer: issuer.root, signer: issuer.key, ...terms })
}

/** Starts during the rotation from the first root to the second. */
async function setUp() {
  const [first, second, third] = await Promise.all([createRoot(), createRoot(), createRoot()])
  const toFirst = await crossSign(second, first)
  const toSecond = await crossSign(third, second)
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())

  /** The spared roots of each cut. */
  const cuts: (readonly Certificate[])[] = []
  const grace = trackRootGrace((sparedRoots) => cuts.push(sparedRoots))
  const newLeaf = (): Certificate => wrong({ pem: crypto.randomUUID() })
  let files = { chain: [newLeaf(), toFirst], roots: [first.root, second.root] }
  const write = (roots: readonly Root[], chain = files.chain): void => {
    const formerFiles = files
    files = { chain, roots: roots.map(({ root }) => root) }
    grace.follow(formerFiles, files)
  }
  return { first, second, third, toFirst, toSecond, newLeaf, write, cuts }
}

describe('the connections under a retired service root', () => {
  it('get 30 seconds after an ordinary rotation, which the next rotation does not prolong', async () => {
    const { first, second, third, toFirst, toSecond, newLeaf, write, cuts } = await setUp()
    write([second], [newLeaf(), toFirst])
    vi.advanceTimersByTime(20_000)
    write([second, third], [newLeaf(), toSecond, toFirst])
    vi.advanceTimersByTime(9000)
    write([third], [newLeaf(), toSecond, toFirst])
    expect(cuts.splice(0)).toEqual([[first.root], [first.root, second.root]])
    vi.advanceTimersByTime(1000)
    expect(cuts.splice(0)).toEqual([[second.root]])
    vi.advanceTimersByTime(29_000)
    expect(cuts).toEqual([[]])
  })

  it('end at once after a leak, although the next rotation makes the chain longer', async () => {
    const { second, third, toSecond, newLeaf, write, cuts } = await setUp()
    write([second, third], [newLeaf(), toSecond])
    expect(cuts).toEqual([[]])
  })

  it('end at once if the root goes without a renewal, which could show that it has not leaked', async () => {
    const { second, write, cuts } = await setUp()
    write([second])
    expect(cuts).toEqual([[]])
  })

  it('end as soon as a later chain shows the leak', async () => {
    const { first, second, toFirst, newLeaf, write, cuts } = await setUp()
    write([second], [newLeaf(), toFirst])
    write([second], [newLeaf()])
    expect(cuts).toEqual([[first.root], []])
  })
})
