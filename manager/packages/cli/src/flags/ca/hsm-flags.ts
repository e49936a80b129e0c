import { ClusterError } from '@leastwise/contract'
import type { HsmSettings } from '@leastwise/manager'
import { type ParsedArguments, readStringOption } from '../command.ts'
import { readOneLineSecretFileOption } from '../file-flags.ts'

/** The flags of `leastwise manager` that configure a hardware security module (HSM). */
const HSM_FLAG_NAMES = ['hsm-library', 'hsm-token', 'hsm-key', 'hsm-pin-file'] as const

/**
 * Parses the HSM options; null when none is given.
 *
 * @throws ClusterError `USAGE`.
 */
export function readHsmFlags(given: ParsedArguments): HsmSettings | null {
  if (HSM_FLAG_NAMES.every((option) => readStringOption(given, option) === undefined)) return null
  const need = (option: (typeof HSM_FLAG_NAMES)[number]): string => {
    const value = readStringOption(given, option)
    if (value === undefined || value === '')
      throw new ClusterError('USAGE', `a key in an hsm needs all of ${HSM_FLAG_NAMES.map((o) => `--${o}`).join(', ')}`)
    return value
  }
  const [library, token, key] = [need('hsm-library'), need('hsm-token'), need('hsm-key')]
  need('hsm-pin-file')
  const pin = readOneLineSecretFileOption(given, 'hsm-pin-file') ?? ''
  if (pin === '') throw new ClusterError('USAGE', 'the file that --hsm-pin-file names holds no pin')
  return { library, token, key, pin }
}
