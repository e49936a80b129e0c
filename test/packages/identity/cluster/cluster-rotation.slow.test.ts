import * as id from 'leastwise/identity'
import { describe, expect, it } from 'vitest'
import { createNodeKey } from '../../../../packages/identity/src/node/signer.ts'
import { DAY_MS, evolve, initial, newId, PureHost, START } from '../support/pure-host.ts'

describe('a rotation', () => {
  it('waits until each node shows the new certificate and the receipt', async () => {
    const host = await PureHost.found()
    const renewed = await host.join()
    const informed = await host.join()
    const oldChain = renewed.chain
    await host.rotate()
    await host.renew(renewed)
    await host.take(informed)
    await host.certify(informed.grant)
    for (const node of [renewed, informed]) expect(await host.confirm(node)).toEqual([])
    await host.verify(renewed.chain, renewed.trust)
    await host.verify(informed.chain, renewed.trust)
    expect(host.awaited()).toHaveLength(2)

    await host.follow(renewed)
    expect(await host.confirm(renewed)).toEqual([])
    expect(() => host.finish()).toThrowCode('ROTATION_INCOMPLETE')
    expect(() => host.finish()).toThrow(informed.nodeId)
    await host.follow(informed)
    host.finish()
    expect(host.finish()).toEqual([])

    host.keys.shift()
    await host.take(informed)
    await host.verify(renewed.chain, informed.trust)
    for (const trust of [host.cluster.trust, informed.trust])
      await expect(host.verify(oldChain, trust)).rejects.toThrowCode('PEER_UNTRUSTED')
  })

  it('is not confirmed by a node that has not passed its trust back', async () => {
    const host = await PureHost.found()
    await host.rotate()
    const node = await host.join()
    expect(await host.confirm(node)).toEqual([])
    await host.take(node)
    expect(await host.confirm(node)).toMatchObject([{ type: 'root-confirmed' }])
  })

  it('does not wait for an expired or an evicted node', async () => {
    const host = await PureHost.found()
    const expiring = await host.join({ lifetimeMs: DAY_MS })
    const evicted = await host.join()
    await host.rotate()
    host.evict(evicted)
    host.now += DAY_MS
    expect(host.awaited()).toEqual([expiring.nodeId])
    host.now += 1
    expect(host.finish()).toHaveLength(1)
  })

  it('does not end at a time when each node has expired', async () => {
    const host = await PureHost.found()
    const node = await host.join()
    await host.rotate()
    host.now += 91 * DAY_MS
    expect(() => host.finish()).toThrowCode('ROTATION_INCOMPLETE')
    host.evict(node)
    expect(host.finish()).toHaveLength(1)
  })

  it('works although the clock of its start was six days ahead', async () => {
    const host = await PureHost.found()
    const node = await host.join()
    await host.rotate({ now: START + 6 * DAY_MS, lifetimeMs: 365 * DAY_MS })
    await host.follow(node)
    host.finish()
    expect(id.parseCertificate(host.cluster.trustBundle).notAfter).toBe(START + 371 * DAY_MS)
  })

  it('refuses a certificate that was signed before its start, or before its end', async () => {
    const host = await PureHost.found()
    const grant = { nodeId: newId(), role: 'worker' } as const
    const early = await host.sign(grant)
    await host.rotate()
    const late = await host.sign(grant)
    expect(() => host.run(early)).toThrowCode('CSR_SUPERSEDED')
    host.finish()
    for (const command of [early, late]) expect(() => host.run(command)).toThrowCode('CSR_SUPERSEDED')
  })

  it('gives the same state if each event is applied again later', async () => {
    const host = await PureHost.found()
    const node = await host.join()
    host.evict(await host.join())
    for (const _rotation of [1, 2]) {
      await host.rotate()
      await host.follow(node)
      expect(host.events.reduce(evolve, host.cluster)).toEqual(host.cluster)
      host.finish()
      host.prune()
      expect(host.events.reduce(evolve, host.cluster)).toEqual(host.cluster)
    }
  })
})

describe('a new root', () => {
  it('is refused while a rotation runs, and after another root', async () => {
    const host = await PureHost.found()
    const rival = await id.issueRoot(host.cluster, [...host.keys, createNodeKey()], host.ports)
    const start = await host.rotate()
    expect(host.run(start)).toEqual([])
    await expect(host.rotate()).rejects.toThrowCode('ROTATION_PHASE')
    host.finish()
    expect(() => host.run(rival)).toThrowCode('ROTATION_PHASE')
    expect(host.run(start)).toEqual([])
  })

  it('is refused if it was signed for another cluster, or cannot be read', async () => {
    const host = await PureHost.found()
    const foreign = await (await PureHost.found()).rotate()
    expect(() => host.run(foreign)).toThrowCode('ROTATION_TARGET_UNFIT')
    const unreadable = { ...foreign, position: 0, root: { ...foreign.root, serviceRoot: 'ca.crt' } }
    expect(() => new PureHost().run(unreadable)).toThrow(id.IdentityError)
  })

  it('needs a new key, and the old one', async () => {
    const { cluster, keys, ports } = await PureHost.found()
    await expect(id.issueRoot(cluster, keys, ports)).rejects.toThrowCode('ROTATION_TARGET_UNFIT')
    await expect(id.issueRoot(cluster, createNodeKey(), ports)).rejects.toThrowCode('AUTHORITY_KEY_MISMATCH')
    const again = { ...ports, root: cluster.trustBundle }
    await expect(id.issueRoot(cluster, [...keys, createNodeKey()], again)).rejects.toThrowCode('ROTATION_TARGET_UNFIT')
  })

  it('is refused if it has expired, or if the old key signs wrongly', async () => {
    const { cluster, keys, ports } = await PureHost.found()
    const key = createNodeKey()
    const root = (await id.selfSignedRoot(key, { ...ports, commonName: 'second', lifetimeMs: DAY_MS })).pem
    const tooLate = { ...ports, root, now: START + 2 * DAY_MS }
    await expect(id.issueRoot(cluster, [...keys, key], tooLate)).rejects.toThrowCode('TRUST_BUNDLE_ROOT_INVALID')
    const { keyType, publicKey } = keys[0]!
    const wrongKey = { keyType, publicKey, sign: (data: Uint8Array) => key.sign(data) }
    await expect(id.issueRoot(cluster, [wrongKey, key], ports)).rejects.toThrowCode('ROTATION_TARGET_UNFIT')
  })

  it('may be given, with its key at any place', async () => {
    const host = await PureHost.found()
    const node = await host.join()
    host.keys.unshift(createNodeKey())
    const root = await id.selfSignedRoot(host.keys[0]!, { ...host.ports, commonName: 'second' })
    await host.rotate({ root: root.pem })
    await host.follow(node)
    host.finish()
    expect(host.cluster.trustBundle).toBe(root.pem)
  })
})

it('a cluster from before the registry keeps its certificates, and waits for them', async () => {
  const host = new PureHost()
  const root = (await id.selfSignedRoot(host.keys[0]!, host.ports)).pem
  const options = { ...host.ports, clusterId: host.clusterId, root }
  await expect(id.issueRoot(initial, host.keys, options)).rejects.toThrow('unrecordedUntil')
  host.run(await id.issueRoot(initial, host.keys, { ...options, unrecordedUntil: new Date(START + 30 * DAY_MS) }))
  const chain = await host.signOutside({ nodeId: newId(), role: 'worker' })
  await host.rotate()
  host.now += 30 * DAY_MS
  await host.verify(chain)
  expect(() => host.finish()).toThrowCode('ROTATION_INCOMPLETE')
  host.now += 1
  expect(host.finish()).toHaveLength(1)
})

it('no rotation waits for the certificates from before the registry once their root is dropped', async () => {
  const host = await PureHost.enter(START + 30 * DAY_MS)
  await host.rotate({ exposed: true })
  host.dropRoot()
  await host.rotate()
  expect(host.finish()).toHaveLength(1)
})

describe('after a leak', () => {
  it('only a recorded certificate confirms or renews', async () => {
    const host = await PureHost.found()
    const worker = await host.join()
    const forgedChains = [
      await host.signOutside(worker.grant),
      await host.signOutside({ nodeId: newId(), role: 'worker' }),
    ]
    await host.rotate({ exposed: true })
    for (const chain of forgedChains) {
      await expect(host.confirm({ ...worker, chain })).rejects.toThrowCode('PEER_UNKNOWN')
      await expect(host.renew({ ...worker, chain })).rejects.toThrowCode('NODE_UNKNOWN')
      const { fingerprint: _, ...unproven } = await host.verify(chain)
      await expect(host.certify(unproven)).rejects.toThrowCode('NODE_UNKNOWN')
    }
    await expect(host.certify(worker.grant)).rejects.toThrowCode('NODE_UNKNOWN')
    await host.follow(worker)
    expect(host.finish()).toMatchObject([{ followsLeak: true }])
  })

  it('a server needs a new id', async () => {
    const host = await PureHost.found()
    const server = await host.join({ role: 'manager' })
    await host.rotate({ exposed: true })
    await expect(host.renew(server)).rejects.toThrowCode('PEER_WRONG_ROLE')
    await expect(host.service(server)).rejects.toThrowCode('PEER_WRONG_ROLE')
    const successor = await host.join({ role: 'manager' })
    await host.follow(successor)
    await host.service(successor)

    host.dropRoot()
    await host.rotate()
    await host.follow(successor)
    expect(host.awaited()).toEqual([server.nodeId])
  })

  it.each([0, -5 * DAY_MS])('the proof is needed for a day after the end, with a clock off by %i', async (errorMs) => {
    const host = await PureHost.found()
    const peer = await host.verify(await host.signOutside({ nodeId: newId(), role: 'worker' }))
    await host.rotate()
    host.run({ type: 'drop-root', root: host.cluster.trustBundle, now: host.now + errorMs })
    host.now += DAY_MS - 1
    await expect(host.certify(peer)).rejects.toThrowCode('NODE_UNKNOWN')
    host.now += 1
    await host.certify(peer)
  })

  it('drop-root ends the rotation at once, and a late repetition does not end the next', async () => {
    const host = await PureHost.found()
    const late = await host.join()
    const oldRoot = host.cluster.trustBundle
    expect(() => host.dropRoot()).toThrowCode('ROTATION_NONE')
    const { root } = await host.rotate({ exposed: true })
    for (const other of [root.certificate, '']) expect(() => host.dropRoot(other)).toThrowCode('ROTATION_NONE')
    host.dropRoot()
    await expect(host.verify(late.chain)).rejects.toThrowCode('PEER_UNTRUSTED')
    await host.rotate()
    expect(host.dropRoot(oldRoot)).toEqual([])
    expect(host.cluster.isRotating).toBe(true)
  })
})
