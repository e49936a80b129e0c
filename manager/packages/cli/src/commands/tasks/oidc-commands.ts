import { dirname, join } from 'node:path'
import {
  ClusterError,
  errorCodeOf,
  type NoFields,
  type OidcDocuments,
  readOidcDocuments,
  readTaskCa,
  rotateTaskKeys,
} from '@leastwise/contract'
import type { ClientSideCall, OperatorCommand } from '../../flags/command.ts'
import { defineCommand } from '../define-command.ts'

interface ExportedFiles {
  readonly files: readonly string[]
}

/**
 * The file paths are constants, so that a manager's answer cannot choose which file is written. The key set is written
 * first, because the discovery document links to the key set.
 */
const DOCUMENT_PATHS: readonly (keyof OidcDocuments)[] = ['.well-known/jwks.json', '.well-known/openid-configuration']

/**
 * Exports the OIDC documents to a directory. Each file is replaced atomically, because a web server may read the file
 * at the same time.
 */
async function* exportDocuments(
  directory: string,
  target: Parameters<ClientSideCall['parts']>[0],
): AsyncGenerator<ExportedFiles, void, void> {
  if (directory === '') throw new ClusterError('USAGE', 'the directory is empty; see whether a variable is not set')
  const [{ createRemoteCaller }, { mkdir, rename, rm, writeFile }] = await Promise.all([
    import('@leastwise/operator/remote-caller'),
    import('node:fs/promises'),
  ])
  const documents = await createRemoteCaller(await target(), new AbortController().signal).call(readOidcDocuments, {})
  for (const path of DOCUMENT_PATHS) {
    const file = join(directory, path)
    const draft = `${file}.${process.pid}`
    try {
      await mkdir(dirname(file), { recursive: true })
      await writeFile(draft, documents[path], { flag: 'wx' })
      await rename(draft, file)
    } catch (error) {
      await rm(draft, { force: true }).catch(() => undefined)
      throw new ClusterError(
        'USAGE',
        `${file} cannot be written (${errorCodeOf(error) ?? 'INTERNAL'}); name another directory`,
      )
    }
  }
  yield { files: DOCUMENT_PATHS.map((path) => join(directory, path)) }
}

export const oidcCommands: readonly OperatorCommand[] = [
  defineCommand(readTaskCa, {
    name: 'ca tasks',
    summary: 'print the CAs of the certificates of tasks, for servers that tasks log in to',
    pem: ['pem'],
    show: ({ pem }) => pem.trimEnd(),
  }),
  defineCommand<NoFields, ExportedFiles | OidcDocuments>(readOidcDocuments, {
    name: 'oidc export',
    usage: 'oidc export DIR',
    summary: 'write the discovery document and the public keys for the JWTs of tasks; publish DIR at the issuer',
    positionals: 1,
    ask: (_input, { given }) => ({ parts: (target) => exportDocuments(given.positionals[0] ?? '', target) }),
    show: (answer) => ('files' in answer ? answer.files.map((file) => `${file}\n`).join('') : ''),
    to: () => 'stdout',
  }),
  defineCommand(rotateTaskKeys, {
    name: 'oidc rotate',
    summary: 'sign the JWTs and certificates of tasks with the next keys, which are published already',
    show: ({ current }) => `the keys ${current} sign now`,
    notice: ({ former }) =>
      `${former === null ? 'All keys are new. Now' : 'Before the next rotation,'} give each server leastwise oidc export DIR or leastwise ca tasks again.`,
  }),
]
