import { selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, systemPorts } from 'leastwise/identity/node'
import { webVerifier } from 'leastwise/identity/web'
import { describe, expect, it } from 'vitest'
import { testCall, testOwnCall } from '../../../../test/blocks/entries/identity/object-copies.ts'
import { manager, root, trust, worker } from '../../../../test/mistakes/support/cluster.ts'
import { crossSigned } from '../../../../test/mistakes/support/pure-fixtures.ts'
import { observePresented } from '../../../packages/swarm/src/phased-rotation/observe.ts'
import { selfIssuedBridges } from '../../../packages/swarm/src/phased-rotation/self-issued-bridges.ts'

const { leaf } = worker

describe('observePresented with a certificate as an object', () => {
  testCall(leaf, (given) => observePresented([given], trust), 'CERTIFICATE_MALFORMED')
})

describe('selfIssuedBridges with a certificate as an object', () => {
  testCall(crossSigned, (given) => selfIssuedBridges([leaf, given], trust), 'CERTIFICATE_MALFORMED')
})

describe("observePresented with a copy of the host's certificate", () => {
  testOwnCall(root, (given) => observePresented([leaf], { ...trust, roots: [given] }))
})

describe("selfIssuedBridges with a copy of the host's certificate", () => {
  testOwnCall(root, (given) => selfIssuedBridges([leaf, crossSigned], { ...trust, roots: [given] }))
})

it('selfIssuedBridges reports an asynchronous verifier', async () => {
  const signer = createNodeKey()
  const [own, stranger] = [
    await selfSignedRoot(signer, systemPorts),
    await selfSignedRoot(createNodeKey(), systemPorts),
  ]
  const options = { ...trust, roots: [own], now: Date.now(), verifier: webVerifier as never }
  expect(() => selfIssuedBridges([manager.leaf, stranger], options)).toThrow('promise')
})
