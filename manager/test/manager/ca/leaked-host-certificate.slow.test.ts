// The key of a web server has leaked. Its certificate is from the cluster's own root.
import { createServer } from 'node:https'
import { createNodeKey, exportPrivateKey, systemPorts } from 'leastwise/identity/node'
import type { TlsIdentity } from 'leastwise/identity/node/parts'
import { createCsr, issueHostCertificate } from 'leastwise/identity/parts'
import { openManagerLink } from 'leastwise/swarm/node'
import { expect, it } from 'vitest'
import { parseNodeSubject } from '../../../../packages/identity/src/certificate/names/node-identity.ts'
import { hosts, leafIn, pemOfKey } from '../../../../test/blocks/machine/hosts/support.ts'
import { listen, newCsr } from '../../../../test/blocks/machine/support.ts'
import { ANONYMOUS, send } from '../../../../test/blocks/protocol/support.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { testCluster } from '../../../../test/support/test-authority.ts'
import { credentialsIn, serviceLetsIn } from '../../cluster/support/issuer-support.ts'
import { openManagerCluster } from '../../recovery/support/manager-cluster.ts'

it('the ready-made manager and its agent refuse a host certificate of their root as a node and as an operator', async () => {
  const { root, rootKey, authority } = await testCluster()
  const cluster = await openManagerCluster({ ownCa: { certificates: root.pem, privateKey: rootKey } })
  const signer = createNodeKey()
  const grant = { hosts: hosts(), lifetimeMs: 3_600_000 }
  const { pem } = await issueHostCertificate(authority, await createCsr(signer), grant, systemPorts)
  const host = { privateKey: exportPrivateKey(signer), certificateChain: pem, trustBundle: root.pem }
  const directory = tempDir()
  await cluster.start({ directory, token: (await cluster.invite()).token })
  const { identity: node } = await credentialsIn(directory)

  const { tls } = cluster.honest()
  const service = createServer(tls.serverOptions(), (_request, response) => response.end())
  tls.serve(service, { admit: () => true, onRefused: () => undefined })
  const url = await listen(service)
  expect([await serviceLetsIn(url, node), await serviceLetsIn(url, host)]).toEqual([true, false])

  const renewWith = async (key: TlsIdentity) => {
    const { subject, notBefore, notAfter } = leafIn({ cert: node.certificateChain })
    const credentials = {
      ...parseNodeSubject(subject),
      ...key,
      trustBundle: Buffer.from(root.pem),
      notBefore,
      notAfter,
    }
    using link = openManagerLink(cluster.address, { kind: 'identity', credentials })
    return await link.nodeCa.issueNodeCertificate({ csr: Buffer.from(await newCsr()), token: '' })
  }
  // The manager closes the connection after the handshake.
  await expect(renewWith(host)).rejects.toThrow(/^\[(aborted|canceled|internal|unavailable)\]/)
  expect(await renewWith(node)).toHaveProperty('nodeId')

  const operator = await cluster.manager().operators.issue({ name: 'ada', csr: (await createCsr(signer)).pem })
  const listNodesWith = async (cert: string) =>
    await send(
      `https://${cluster.operatorAddress()}/node/ls`,
      { ...ANONYMOUS, cert, key: pemOfKey(host.privateKey) },
      '',
    )
  await expect(listNodesWith(pem)).rejects.toThrow(/socket hang up|ECONNRESET|EPIPE/)
  expect(await listNodesWith(operator.pem)).toEqual([200, expect.stringContaining(cluster.honest().id)])
})
