import { ClusterError } from '../../errors.ts'
import type { HsmSettings } from '../../manager/ca/root/hsm-signer.ts'
import { type Given, textOf } from './command.ts'
import { namedSecretLine } from './file-flags.ts'

/** The flags of `leastwise manager` that configure a hardware security module (HSM). */
const hsmOptions = ['hsm-library', 'hsm-token', 'hsm-key', 'hsm-pin-file'] as const

/**
 * Parses the HSM options; null when none is given.
 *
 * @throws ClusterError `USAGE`.
 */
export function hsmSettings(given: Given): HsmSettings | null {
  if (hsmOptions.every((option) => textOf(given, option) === undefined)) return null
  const need = (option: (typeof hsmOptions)[number]): string => {
    const value = textOf(given, option)
    if (value === undefined || value === '')
      throw new ClusterError('USAGE', `a key in an hsm needs all of ${hsmOptions.map((o) => `--${o}`).join(', ')}`)
    return value
  }
  const [library, token, key] = [need('hsm-library'), need('hsm-token'), need('hsm-key')]
  need('hsm-pin-file')
  const pin = namedSecretLine(given, 'hsm-pin-file') ?? ''
  if (pin === '') throw new ClusterError('USAGE', 'the file that --hsm-pin-file names holds no pin')
  return { library, token, key, pin }
}
