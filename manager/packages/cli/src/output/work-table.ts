import { escapeToOneLine } from '@leastwise/contract'
import { formatSigningFlags } from '@leastwise/peer'
import type { ListedWork, SignableWork } from '@leastwise/trust/node'
import type { OutputStyle } from '../flags/command.ts'

/**
 * Formats a signed task definition as the command-line flags that would sign it. Fields that have no flag are appended
 * as a shell comment.
 */
function formatWorkAsSignFlags(
  name: string,
  { image, files = {}, may = {}, openOutput, ...fields }: SignableWork,
): string {
  const { secrets: patterns, ...otherKinds } = may
  const reference = typeof image === 'object' ? `${name}@sha256:${image.sha256}` : image
  const exact = formatSigningFlags({ ...fields, ...(reference === undefined ? {} : { image: reference }) }, patterns)
  const flags = openOutput === true ? `--open-output ${exact}` : exact
  const others = Object.entries({ ...otherKinds, files: Object.keys(files) }).flatMap(([kind, items]) =>
    items.length === 0 ? [] : `${kind}: ${items.join(', ')}`,
  )
  return others.length === 0 ? flags : `${flags}  # ${others.join('; ')}`
}

export const formatSignedWork = (all: readonly ListedWork[], { list, instant }: OutputStyle): string =>
  list(
    ['NAME', 'ROLE', 'SIGNED', 'WORK'],
    all.map(({ name, role, signedAt, work }) =>
      [
        name,
        role,
        instant(signedAt),
        work === null ? '# this release cannot read it' : formatWorkAsSignFlags(name, work),
      ].map(escapeToOneLine),
    ),
    'Nothing is signed.',
  )
