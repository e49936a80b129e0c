import assert from 'node:assert/strict'
import { createHash, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import type { AddressInfo } from 'node:net'
import { generateUnlockKey, memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { parseJoinToken } from 'leastwise/tokens'
import { openJoinTokens } from 'leastwise/tokens/node'
import { type Call, createClient } from '../job-runner/http.ts'
import { expectRefusal, waitFor } from './checks.ts'
import { printCall, printFact, shorten } from './print.ts'
import { type DemoServer, type DemoWorker, startServer, startWorker, workDirectory } from './processes.ts'

export interface Demo {
  readonly hasTmpfs: boolean
  readonly unlockKey: string
  readonly server: DemoServer
  /** Calls the server as its administrator. */
  readonly admin: Call
  /** The token that the first step shows. */
  readonly firstToken: string
}

const sha256 = (data: string | Buffer): string => createHash('sha256').update(data).digest('hex')
const certificateOf = (worker: DemoWorker): X509Certificate => new X509Certificate(worker.news.certificate ?? '')
const keyDigestOf = (worker: DemoWorker): string =>
  sha256(certificateOf(worker).publicKey.export({ type: 'spki', format: 'der' }))

async function createToken(admin: Call, zone: string): Promise<string> {
  const { token } = await admin<{ token: string }>('/token', { zone })
  return token
}

export async function bootstrapCa(hasTmpfs: boolean): Promise<Demo> {
  printCall('ca = await openCa({ directory, unlockKey })')
  const unlockKey = generateUnlockKey()
  await writeFile(`${workDirectory}/unlock.key`, unlockKey, { mode: 0o600 })
  const server = await startServer()
  const adminToken = await readFile(`${workDirectory}/data/admin.token`)
  const identity = await openIdentity({ store: memoryStore(), url: server.url, token: adminToken })
  const root = new X509Certificate(identity.trustBundle)
  assert.ok(root.ca && root.verify(root.publicKey), 'the root is not self-signed')
  printFact('root', `${root.subject}, SHA-256 ${shorten(root.fingerprint256, 24)}`)

  printCall("await tokens.create({ role: 'worker', zone: 'pay' })")
  const admin = createClient(identity, server.url)
  const firstToken = await createToken(admin, 'pay')
  const [prefix = '', version = '', digest = '', secret = ''] = firstToken.split('-')
  assert.equal(Buffer.from(parseJoinToken(firstToken).trustDigest).toString('hex'), sha256(identity.trustBundle))
  printFact('token', [prefix, version, shorten(digest), shorten(secret)].join('-'))
  printFact(shorten(digest), "the root's digest, by which a worker knows the server")
  printFact(shorten(secret), 'the secret, by which the server admits one worker')
  return { hasTmpfs, unlockKey, server, admin, firstToken }
}

export async function joinWorkers({ admin, server, firstToken, hasTmpfs }: Demo): Promise<readonly DemoWorker[]> {
  printCall('identity = await openIdentity({ directory, url, token })')
  const settings = { SERVER_URL: server.url, HAS_TMPFS: String(hasTmpfs) }
  const secondToken = await createToken(admin, 'pay')
  const webToken = await createToken(admin, 'web')
  const workers = await Promise.all([
    startWorker('pay-1', { ...settings, JOIN_TOKEN: firstToken }),
    startWorker('pay-2', { ...settings, JOIN_TOKEN: secondToken }),
    startWorker('web-1', { ...settings, JOIN_TOKEN: webToken }),
  ])
  for (const worker of workers) printFact(worker.name, describeCertificate(worker))

  const secondUse = openIdentity({ store: memoryStore(), url: server.url, token: firstToken })
  printFact('used token', `refused: ${await expectRefusal('TOKEN_EXHAUSTED', secondUse)}`)
  const falseJoin = joinFalseServer(await createToken(admin, 'pay'))
  printFact('false server', `refused: ${await expectRefusal('CA_DIGEST_MISMATCH', falseJoin)}`)
  return workers
}

function describeCertificate(worker: DemoWorker): string {
  const { subject, validTo } = certificateOf(worker)
  assert.ok(subject.includes(`CN=${worker.nodeId}`), 'the certificate names another node')
  const shortSubject = subject.replaceAll('\n', ', ').replaceAll(/[0-9a-z]{25}/g, (id) => shorten(id))
  const days = Math.round((Date.parse(validTo) - Date.now()) / 86_400_000)
  return `${shortSubject}, for ${days} days`
}

/** Takes a good token to the server of another CA. */
async function joinFalseServer(token: string): Promise<void> {
  await using ca = await openCa({ store: memoryStore() })
  await using tokens = await openJoinTokens({ store: memoryStore(), trustBundle: () => ca.trustBundle })
  await using identity = await openIdentity({ store: memoryStore(), ca })
  await using server = identity.serveHttps({ tokens }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  await openIdentity({ store: memoryStore(), url, token })
}

export async function renewCertificate(worker: DemoWorker): Promise<void> {
  printCall('await identity.renewNow() // also happens by itself')
  const { subject } = certificateOf(worker)
  const previousKey = keyDigestOf(worker)
  worker.order('renew')
  await waitFor('a new key', () => keyDigestOf(worker) !== previousKey)
  assert.equal(certificateOf(worker).subject, subject)
  printFact(worker.name, `same subject, new key: ${shorten(previousKey)} -> ${shorten(keyDigestOf(worker))}`)
}
