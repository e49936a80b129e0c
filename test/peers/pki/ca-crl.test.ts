import { createPrivateKey } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createCsr } from 'leastwise/identity'
import { type Ca, createNodeKey, exportPrivateKey } from 'leastwise/identity/node'
import { expect, it } from 'vitest'
import { ask, newGrant, testCa } from '../../blocks/machine/support.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { freePort } from '../support/free-port.ts'
import { describePeer, needs } from '../support/needs.ts'
import { openssl } from '../support/openssl.ts'
import { createNginxCertificate, startNginx } from '../support/web-proxies.ts'

async function issue(ca: Ca) {
  const [signer, grant] = [createNodeKey(), newGrant()]
  const key = createPrivateKey({ key: Buffer.from(exportPrivateKey(signer)), format: 'der', type: 'pkcs8' })
  return {
    ...grant,
    cert: await ca.sign(await createCsr(signer), grant),
    key: key.export({ format: 'pem', type: 'pkcs8' }),
  }
}

describePeer('the CRL of openCa', needs('nginx', 'openssl'), () => {
  it('makes nginx refuse an evicted node, and no other node', async () => {
    const [ca, directory] = [await testCa(), tempDir()]
    const [evicted, other] = [await issue(ca), await issue(ca)]
    const serverCertificate = readFileSync(await createNginxCertificate(directory))
    writeFileSync(join(directory, 'ca.pem'), ca.trustBundle)
    const answers = async (): Promise<readonly string[]> => {
      writeFileSync(join(directory, 'crl.pem'), await ca.crl())
      const port = await freePort()
      const rules = 'ssl_client_certificate ca.pem; ssl_verify_client on; ssl_crl crl.pem;'
      await using _nginx = await startNginx(directory, port, `${rules} location / { return 200 $ssl_client_s_dn; }`)
      const url = `https://127.0.0.1:${port}/`
      return await Promise.all(
        [evicted, other].map(
          async ({ cert, key }) => await ask(url, { cert, key, ca: serverCertificate, agent: false }),
        ),
      )
    }
    expect(await answers()).toEqual([expect.stringContaining(evicted.nodeId), expect.stringContaining(other.nodeId)])
    await ca.evict(evicted.nodeId)
    expect(await answers()).toEqual([
      expect.stringContaining('400 The SSL certificate error'),
      expect.stringContaining(other.nodeId),
    ])
  })

  it('makes OpenSSL refuse an evicted node, with a root and a request that OpenSSL has made', async () => {
    const directory = tempDir()
    const at = (name: string): string => join(directory, name)
    const ecKey = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes']
    await openssl(
      'req',
      '-x509',
      '-newkey',
      'rsa:2048',
      '-nodes',
      '-days',
      '365',
      '-subj',
      '/CN=Own root',
      '-addext',
      'keyUsage=critical,keyCertSign,cRLSign',
      '-keyout',
      at('root.key'),
      '-out',
      at('root.pem'),
    )
    await openssl(
      'req',
      ...ecKey,
      '-subj',
      '/OU=swarm-manager',
      '-text',
      '-keyout',
      at('node.key'),
      '-out',
      at('node.csr'),
    )
    const ca = await testCa({ root: readFileSync(at('root.pem')), key: readFileSync(at('root.key')) })
    const grant = newGrant()
    writeFileSync(at('node.pem'), await ca.sign(readFileSync(at('node.csr')), grant))
    const verify = async (): Promise<string> => {
      writeFileSync(at('crl.pem'), await ca.crl())
      return (
        await openssl(
          'verify',
          '-x509_strict',
          '-crl_check',
          '-CAfile',
          at('root.pem'),
          '-CRLfile',
          at('crl.pem'),
          at('node.pem'),
        )
      ).output
    }
    expect(await verify()).toBe(`${at('node.pem')}: OK`)
    await ca.evict(grant.nodeId)
    expect(await verify()).toContain('error 23 at 0 depth lookup: certificate revoked')
  })
})
