import { type Rules, readOptions, STRING } from '@leastwise/base'
import { TrustError } from '../../errors.ts'
import type { SealedName } from './sealer-types.ts'

/** The rule for the names of sealed secrets, and of reader keys. */
const NAME = /^[a-z0-9](?:[a-z0-9._-]{0,62}[a-z0-9])?$/i

/** Validates the options of a call, and returns them with the name in lower case. */
export function checkNamed<Options extends SealedName>(
  call: string,
  givenOptions: Options,
  more: NoInfer<Rules<Omit<Options, keyof SealedName>>>,
): Options {
  const rules = { zone: STRING, name: STRING, ...more } as Rules<Options>
  const options = readOptions(call, givenOptions, rules)
  if (NAME.test(options.name)) return Object.assign(options, { name: options.name.toLowerCase() })
  throw new TrustError(
    'NAME_INVALID',
    'the name has 1 to 64 letters, digits, dots, dashes and underscores, with a letter or digit at both ends; choose another',
  )
}
