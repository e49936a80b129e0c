// Web servers with host certificates, and clients that know only a root.
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { createServer } from 'node:https'
import { type Certificate, createCsr, parseCertificateChain } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, type OpenCa, type OpenIdentity } from 'leastwise/identity/node'
import { until } from '../../../support/until.ts'
import { ask, listen } from '../support.ts'

export interface HostPair {
  readonly cert: string
  readonly key: string
}

export const HOST = 'api.internal'
export const hosts = (): string[] => [HOST]

export const leafIn = ({ cert }: Pick<HostPair, 'cert'>): Certificate => parseCertificateChain(cert)[0]!
export const namesIn = ({ cert }: Pick<HostPair, 'cert'>): string => new X509Certificate(cert).subjectAltName!

export const pemOfKey = (der: Uint8Array): string =>
  createPrivateKey({ key: Buffer.from(der), format: 'der', type: 'pkcs8' }).export({ format: 'pem', type: 'pkcs8' })

export async function signPair(ca: OpenCa, names = hosts()): Promise<HostPair> {
  const key = createNodeKey()
  return { cert: await ca.signHost(await createCsr(key), { hosts: names }), key: pemOfKey(exportPrivateKey(key)) }
}

/** Returns an array that gets each host certificate of the identity. */
export async function watchPairs(identity: OpenIdentity): Promise<readonly HostPair[]> {
  const pairs: HostPair[] = []
  await identity.watchHostCertificate((pair) => pairs.push(pair))
  return pairs
}

/** Renews the node, and returns the host certificate that follows. */
export async function renewPair(identity: OpenIdentity, pairs: readonly HostPair[]): Promise<HostPair> {
  const { length } = pairs
  await identity.renewNow()
  return await until('the next host certificate', () => pairs[length] ?? null)
}

export const servePair = async (pair: HostPair): Promise<string> =>
  await listen(createServer(pair, (_request, response) => response.end('served')))

/** Starts a web server that follows the host certificates of the identity. */
export async function serveHost(identity: OpenIdentity) {
  const [server, pairs] = [createServer((_request, response) => response.end('served')), [] as HostPair[]]
  await identity.watchHostCertificate((pair) => {
    server.setSecureContext(pair)
    pairs.push(pair)
  })
  return { url: await listen(server), pairs }
}

/** Sends a request on a new connection, and returns its body or the code of its error. */
export const visit = async (url: string, ca: string, servername = HOST): Promise<string> =>
  await ask(url, { ca, servername, agent: false }).catch((error: unknown) => (error as { code: string }).code)
