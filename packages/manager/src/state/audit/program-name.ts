import { looksLikeSetting } from '@leastwise/contract'
import { inspectSecret, type SecretCatalogueState, validValuesOf } from '@leastwise/secrets/internal'

/** The characters of a path. Any other character may begin an argument, the value of a variable, or a login in a URL. */
const PATH_PATTERN = /^(?!-)[\p{L}\p{M}\p{N}_./+@~-]*/u
const CREDENTIAL_PATTERN = /SWM(?:TKN|KEY)-/

/** Whether the word is a value of the secret, or contains one that is no setting. */
function hasValueOf(secrets: SecretCatalogueState, id: string, word: Buffer): boolean {
  return validValuesOf(secrets, id).some(({ value }) =>
    value.expose((bytes) => {
      const own = bytes.subarray(0, bytes.findLastIndex((byte) => byte > 0x20) + 1)
      if (own.length === 0 || !word.includes(own as Buffer)) return false
      return (
        own.length === word.length || (own.length >= 8 && !looksLikeSetting(value, inspectSecret(secrets, id)?.name))
      )
    }),
  )
}

/**
 * Returns the program of a command for an audit record. The command of an image may be only arguments, so it has none.
 *
 * @param secretIds - The secrets that the work gets. A mask for any other secret would confirm a guess of its value.
 */
export function programNameOf(
  { command: [first] = [], image }: { readonly command?: readonly string[]; readonly image?: string },
  secrets: SecretCatalogueState,
  secretIds: readonly string[],
): string | undefined {
  if (first === undefined || image !== undefined) return undefined
  const word = first.trim()
  if (CREDENTIAL_PATTERN.test(word) || secretIds.some((id) => hasValueOf(secrets, id, Buffer.from(word)))) return '***'
  const [path = ''] = PATH_PATTERN.exec(word) ?? []
  return path === word ? path : `${path}...`
}
