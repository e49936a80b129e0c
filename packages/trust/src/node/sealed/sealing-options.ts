import { checkOptions, OPTION_TYPES, type OptionTable } from '@leastwise/base'
import { TrustError } from '../../errors.ts'
import type { SealedName } from './sealer-types.ts'

/** The rule for the names of sealed secrets, and of reader keys. */
const NAME = /^[a-z0-9](?:[a-z0-9._-]{0,62}[a-z0-9])?$/i

export const TYPES: typeof OPTION_TYPES & Record<'true or false' | "'former' or 'new'", (value: unknown) => boolean> = {
  ...OPTION_TYPES,
  'true or false': (value: unknown): boolean => typeof value === 'boolean',
  "'former' or 'new'": (value: unknown): boolean => value === 'former' || value === 'new',
}

/** Validates the options of a call, and returns them with the name in lower case. */
export function checkNamed<Options extends SealedName>(
  call: string,
  options: Options,
  more: NoInfer<OptionTable<Omit<Options, keyof SealedName>, keyof typeof TYPES>>,
): Options {
  checkOptions<SealedName, keyof typeof TYPES>(call, options, { zone: 'a string', name: 'a string', ...more }, TYPES)
  if (NAME.test(options.name)) return { ...options, name: options.name.toLowerCase() }
  throw new TrustError(
    'NAME_INVALID',
    'the name has 1 to 64 letters, digits, dots, dashes and underscores, with a letter or digit at both ends; choose another',
  )
}
