// Uses the TLS certificates that Docker has for a registry, so that a private registry needs no second setup.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createSecureContext } from 'node:tls'
import { sendHttpRequest } from '@leastwise/mtls/http/send-request.ts'
import { canonicalHost } from '../../admit/image-reference.ts'
import { formatCause } from '../../failure-cause.ts'
import type { Send } from '../sources/follow-redirects.ts'

/** The TLS files that Docker has for one server, in PEM. */
interface DockerCertificates {
  readonly ca: readonly string[]
  readonly client: { readonly cert: string; readonly key: string } | null
}

/** The directories of the engine, of a rootless engine, of Docker Desktop, and of `docker trust`. */
function listParentDirectories(): readonly string[] {
  const { HOME: home = '/', XDG_CONFIG_HOME: config = '', DOCKER_CONFIG: docker = '' } = process.env
  const configs = config === '' ? join(home, '.config') : config
  const own = docker === '' ? join(home, '.docker') : docker
  return ['/etc/docker/certs.d', join(configs, 'docker/certs.d'), join(own, 'certs.d'), join(own, 'tls')]
}

/** An unusable file is skipped. It may be meant for the engine alone, and the server may not need it. */
function orSkip<Item>(read: () => readonly Item[]): readonly Item[] {
  try {
    return read()
  } catch {
    return []
  }
}

function readClientCertificate(path: string): readonly NonNullable<DockerCertificates['client']>[] {
  const client = { cert: readFileSync(path, 'utf8'), key: readFileSync(path.replace(/cert$/, 'key'), 'utf8') }
  // The result is not needed. This throws if the certificate or its key is unusable, so that the pair is skipped.
  createSecureContext(client)
  return [client]
}

/**
 * Reads the files of a server from Docker's directories: CA certificates in `*.crt`, and a client certificate in
 * `NAME.cert` with `NAME.key`. Returns null if there are none.
 */
function readDockerCertificates(host: string): DockerCertificates | null {
  const canonical = (name: string): string => canonicalHost(name) ?? name
  const paths = listParentDirectories().flatMap((parent) =>
    orSkip(() => readdirSync(parent))
      .filter((name) => canonical(name) === canonical(host))
      .flatMap((name) => orSkip(() => readdirSync(join(parent, name))).map((file) => join(parent, name, file))),
  )
  const ca = paths.flatMap((path) => (path.endsWith('.crt') ? orSkip(() => [readFileSync(path, 'utf8')]) : []))
  const [client = null] = paths.flatMap((path) =>
    path.endsWith('.cert') ? orSkip(() => readClientCertificate(path)) : [],
  )
  return ca.length === 0 && client === null ? null : { ca, client }
}

/** Whether a connection failed because one side did not accept the certificate of the other. */
export const isCertificateError = (error: unknown): boolean =>
  /CERT|UNABLE_TO_VERIFY|UNKNOWN_CA/.test(formatCause(error))

/**
 * Returns a function that sends requests with Docker's certificates for a server. It trusts Docker's CAs, and the CAs
 * of Node. A redirect or a token service may need the latter.
 */
export function sendWithDockerCertificates(host: string): Send {
  const certificates = readDockerCertificates(host)
  if (certificates === null) return sendHttpRequest
  const { ca, client } = certificates
  return async (url, request) => {
    const send = async (roots: object) =>
      await sendHttpRequest(url, { ...request, keepAlive: true, tls: { ...client, ...roots } })
    if (ca.length === 0) return await send({})
    // The option `ca` replaces the CAs of Node, so those need a second attempt.
    return await send({ ca }).catch(async (error: unknown) => {
      if (!isCertificateError(error)) throw error
      return await send({})
    })
  }
}

/** Returns the advice for an error message that says where to put the TLS certificates for a server. */
export const formatCertificateRemedy = (host: string): string =>
  `put its CA into /etc/docker/certs.d/${host}/ca.crt, and a client.cert with client.key beside it if it asks for one; this user has to be able to read them`
