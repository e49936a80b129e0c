import type { Clock } from '@leastwise/base'
import { ClusterError, type IdentityFile } from '@leastwise/contract'
import { createCsr, parseCertificate } from '@leastwise/identity'
import { createNodeKey, exportPrivateKey } from '@leastwise/identity/node'
import { Secret } from '@leastwise/secrets'
import { type AskForTaskIdentity, SwarmError } from '@leastwise/swarm'

/** The content of an identity file. The code that holds this object must wipe the `Secret` values in it. */
export interface IdentityFileContent {
  readonly content: Secret
  /**
   * The encoded private key that is part of `content`; null for a JWT. It is kept separately because a program may
   * print the key without the rest of the file.
   */
  readonly privateKey: Secret | null
  readonly keyId: string
  /** The time of the request, by this node's clock. */
  readonly askedAt: number
}

const JWT_PATTERN = /^[\w-]{1,512}\.([\w-]{1,8192})\.[\w-]{1,2048}$/
const PEM_LINE_CHARS = 64

function toIdentityRefusalError(code: string): Error {
  if (code === 'IDENTITY_NOT_GRANTED')
    return new ClusterError(code, 'the manager has no such active task for this node; look at the list of tasks')
  if (code === 'IDENTITY_TOO_OFTEN')
    return new ClusterError(code, 'this node has asked too often for the identity of the task; it tries again')
  if (code === 'TASK_KEYS_WITHDRAWN')
    return new ClusterError(code, 'the managers are replacing their keys for tasks; this node tries again')
  const reason = /^[A-Z_]{1,64}$/.test(code) ? code : 'INTERNAL'
  return new ClusterError('TASK_INVALID', `the manager issues no identity for the task (${reason}); check its options`)
}

/**
 * The error for an answer that is not the task's identity. Answers are validated so that a manager cannot write
 * arbitrary text into a file of a signed task.
 */
const wrongIdentityAnswerError = (): Error =>
  new ClusterError('TASK_INVALID', 'the manager has sent something other than the identity of the task; check it')

function isJwtForAudience(audience: string, text: string): boolean {
  try {
    const claims: unknown = JSON.parse(Buffer.from(JWT_PATTERN.exec(text)?.[1] ?? '', 'base64url').toString())
    return Reflect.get(Object(claims) as object, 'aud') === audience
  } catch {
    return false
  }
}

/** Checks that a certificate has the expected public key, and returns the certificate in canonical PEM. */
function checkCertificate(text: string, publicKey: Uint8Array): string {
  try {
    const certificate = parseCertificate(text)
    if (Buffer.compare(certificate.publicKey, publicKey) === 0) return certificate.pem
  } catch {
    // The parse error is ignored, because the function throws its own error below.
  }
  throw wrongIdentityAnswerError()
}

const toSecret = (text: string): Secret => new Secret(new TextEncoder().encode(text))

/**
 * Asks the manager once for the content of a file. Each certificate gets a new key, which stays on this node.
 *
 * @param ask - Null if the node has had no session yet.
 * @throws ClusterError `TASK_INVALID` if a retry cannot help.
 */
export async function requestIdentityFileContent(
  ask: AskForTaskIdentity | null,
  { taskId, file: { name, audience } }: { readonly taskId: string; readonly file: IdentityFile },
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<IdentityFileContent> {
  if (ask === null) throw new SwarmError('MANAGER_UNREACHABLE', 'this node has no session with a manager yet')
  const askedAt = clock.now()
  const send = async (csr: Uint8Array) => {
    const answer = await ask({ taskId, file: name, csr }, { signal })
    if ('refusal' in answer) throw toIdentityRefusalError(answer.refusal)
    return answer
  }
  if (audience !== null) {
    const { credential, keyId } = await send(new Uint8Array())
    if (!isJwtForAudience(audience, credential)) throw wrongIdentityAnswerError()
    return { content: toSecret(credential), privateKey: null, keyId, askedAt }
  }
  const key = createNodeKey()
  const { credential, keyId } = await send((await createCsr(key)).der)
  const certificate = checkCertificate(credential, key.publicKey)
  const der = exportPrivateKey(key)
  const encoded = Buffer.from(der.buffer).toString('base64')
  der.fill(0)
  const lines = (encoded.match(new RegExp(`.{1,${PEM_LINE_CHARS}}`, 'g')) ?? []).join('\n')
  const content = toSecret(`${certificate}-----BEGIN PRIVATE KEY-----\n${lines}\n-----END PRIVATE KEY-----\n`)
  return { content, privateKey: toSecret(lines), keyId, askedAt }
}

export function wipeIdentityFileContent(credential: IdentityFileContent | null): void {
  credential?.content[Symbol.dispose]()
  credential?.privateKey?.[Symbol.dispose]()
}
