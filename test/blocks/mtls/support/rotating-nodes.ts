import { type Certificate, formatCertificateChain } from 'leastwise/identity/parts'
import { type TestCluster, type TestNode, testCluster } from '../../../support/test-authority.ts'
import { crossed, rootOfCluster } from '../../membership/support/rotation-support.ts'

const now = Date.now()
export const one = await testCluster({ now })
export const two = await testCluster({ now, commonName: 'swarm-ca-2' })
export const three = await testCluster({ now, commonName: 'swarm-ca-3' })
export const twoByOne = await crossed(rootOfCluster(two), rootOfCluster(one), now)
export const threeByTwo = await crossed(rootOfCluster(three), rootOfCluster(two), now)

/** Returns a node that presents its certificate with the chain `above`, and trusts the roots of `trusts`. */
export const node = async (
  under: TestCluster,
  role: 'worker' | 'manager',
  above: readonly Certificate[],
  trusts: readonly TestCluster[],
): Promise<TestNode> => {
  const issued = await under.issue({ role })
  return {
    ...issued,
    certificateChain: formatCertificateChain([issued.certificate, ...above]),
    trustBundle: trusts.map(({ root }) => root.pem).join(''),
  }
}

export const presents = { old: [one, []], new: [two, [twoByOne]] } as const
export const trusts = { old: [one], both: [one, two], new: [two] } as const

/** What a node presents, and what it trusts. A node with a certificate of the old root still trusts that root. */
export const kinds = [
  ['old', 'old'],
  ['old', 'both'],
  ['new', 'old'],
  ['new', 'both'],
  ['new', 'new'],
] as const
