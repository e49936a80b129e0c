import { ClusterError } from '@leastwise/contract'
import { readLimitedFile } from '@leastwise/contract/read-file'
import { pemInFile } from '@leastwise/identity/certificate/pem-file.ts'
import {
  ageSource,
  checkSources,
  directorySource,
  type SecretSource,
  type SourcesByName,
  vaultSource,
} from '@leastwise/manager'
import { type ParsedArguments, readListOption } from './command.ts'

const SECRET_SOURCE_FLAG = 'secret-source'

const SERVER_ROOTS_FILE_DESCRIPTION = 'the file of server-roots'

type SourceFlagFields = Readonly<Partial<Record<string, string>>>

const usageError = (message: string): ClusterError => new ClusterError('USAGE', message)

/** Each kind of secret source, with its required and optional settings besides `name`. */
const SECRET_SOURCE_KINDS: readonly {
  readonly needs: readonly string[]
  readonly takes: readonly string[]
  readonly open: (parts: SourceFlagFields) => SecretSource
}[] = [
  { needs: ['directory'], takes: [], open: ({ directory = '' }) => directorySource(directory) },
  {
    needs: ['directory', 'identity-file'],
    takes: [],
    open: ({ directory = '', 'identity-file': identityFile = '' }) => ageSource({ directory, identityFile }),
  },
  {
    needs: ['address'],
    takes: ['token-file', 'mount', 'namespace', 'server-roots'],
    open: ({ address = '', 'token-file': tokenFile, 'server-roots': roots, mount, namespace }) =>
      vaultSource({
        address,
        ...(tokenFile === undefined ? {} : { tokenFile }),
        ...(mount === undefined ? {} : { mount }),
        ...(namespace === undefined ? {} : { namespace }),
        ...(roots === undefined
          ? {}
          : {
              serverRoots: pemInFile(
                'certificate',
                readLimitedFile(roots, SERVER_ROOTS_FILE_DESCRIPTION),
                SERVER_ROOTS_FILE_DESCRIPTION,
              ),
            }),
      }),
  },
]

function parseSourceFlagFields(text: string): SourceFlagFields {
  const parts = text.split(',').map((part) => /^([a-z-]+)=(.+)$/.exec(part)?.slice(1) as [string, string] | undefined)
  const names = parts.map((part) => part?.[0])
  if (names.includes(undefined) || new Set(names).size < names.length)
    throw usageError(`--${SECRET_SOURCE_FLAG} is written name=NAME,directory=DIR: each part once, with its value`)
  return Object.fromEntries(parts.flatMap((part) => (part === undefined ? [] : [part])))
}

function parseSecretSourceFlag(text: string): readonly [name: string, source: SecretSource] {
  const { name, ...parts } = parseSourceFlagFields(text)
  const given = Object.keys(parts)
  const kind = SECRET_SOURCE_KINDS.find(
    ({ needs, takes }) =>
      needs.every((part) => given.includes(part)) && given.every((part) => [...needs, ...takes].includes(part)),
  )
  if (name === undefined || kind === undefined)
    throw usageError(
      `--${SECRET_SOURCE_FLAG} has a name with directory, with directory and identity-file, or with address and then token-file, mount, namespace and server-roots as needed`,
    )
  return [name, kind.open(parts)]
}

/**
 * Opens the secret sources that the `--secret-source` flags name.
 *
 * @throws ClusterError `USAGE`, or `ADDRESS_INVALID`.
 */
export function readSecretSourceFlags(given: ParsedArguments): SourcesByName {
  try {
    const sources = readListOption(given, SECRET_SOURCE_FLAG).map(parseSecretSourceFlag)
    if (new Set(sources.map(([name]) => name)).size < sources.length)
      throw usageError('two sources have the same name; give each a name of its own')
    const byName = Object.fromEntries(sources)
    checkSources(byName)
    return byName
  } catch (error) {
    // The message of a `TypeError` is written for programmers and starts with a function's name. That name is removed
    // here.
    if (error instanceof TypeError) throw usageError(`--${SECRET_SOURCE_FLAG}: ${error.message.replace(/^\w+: /, '')}`)
    throw error
  }
}
