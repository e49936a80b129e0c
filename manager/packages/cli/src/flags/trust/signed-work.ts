import { isDeepStrictEqual } from 'node:util'
import { ClusterError, type TaskRequest } from '@leastwise/contract'
import { formatSecretReference } from '@leastwise/peer'
import type { SignableWork } from '@leastwise/trust/node'
import { readTrustListing } from '../../trust-listing.ts'
import type { ParsedArguments } from '../command.ts'
import { readTrustDirectory } from './trust-directory.ts'

async function findSignedWork(name: string, given: ParsedArguments): Promise<SignableWork> {
  const place = readTrustDirectory(given) ?? ''
  if (place === '') throw new ClusterError('USAGE', '--signed needs --trust DIR, or that directory in LEASTWISE_TRUST')
  const all = await readTrustListing(place, async ({ list }) => await list())
  const [work, ...others] = all.flatMap((one) => (one.name === name ? (one.work ?? []) : []))
  if (work === undefined) throw new ClusterError('NOT_FOUND', 'nothing is signed under this name; see trust ls')
  if (others.every((other) => isDeepStrictEqual(other, work))) return work
  throw new ClusterError('USAGE', 'several roles have signed different work under this name; give its flags instead')
}

function toTaskFields(name: string, work: SignableWork): Partial<TaskRequest> {
  const { image, secrets, sealed, templates = {}, files: _files, may: _may, openOutput: _open, ...same } = work
  const texts = Object.entries(templates).map(([file, one]) => [file, typeof one === 'string' ? { text: one } : one])
  return {
    ...(same as Partial<TaskRequest>),
    ...(image === undefined ? {} : { image: typeof image === 'string' ? image : `${name}@sha256:${image.sha256}` }),
    secrets: Object.entries({ ...sealed, ...secrets }).map(formatSecretReference),
    templates: Object.fromEntries(texts) as NonNullable<TaskRequest['templates']>,
  }
}

const isEmpty = (value: unknown): boolean =>
  value === undefined || (typeof value === 'object' && value !== null && Object.keys(value).length === 0)

/**
 * Adds the definition that is signed under a name to the input from the flags. The flags may add what the signature
 * leaves open, such as a node, a spec or a permitted secret.
 *
 * @throws ClusterError `NOT_FOUND`; `USAGE` if a flag contradicts the signature.
 */
export async function addSignedWork<Input extends Partial<TaskRequest>>(
  name: string,
  input: Input,
  given: ParsedArguments,
): Promise<Input> {
  const { secrets = [], zone, ...fields } = toTaskFields(name, await findSignedWork(name, given))
  const signed = { ...fields, ...(input.nodeId === undefined && zone !== undefined ? { zone } : {}) }
  for (const [field, value] of Object.entries(signed)) {
    const own: unknown = Reflect.get(input, field)
    if (!isEmpty(own) && !isDeepStrictEqual(own, value))
      throw new ClusterError(
        'USAGE',
        `the signed work has another value for ${field}; leave that out, or sign it again`,
      )
  }
  return { ...input, ...signed, secrets: [...secrets, ...(input.secrets ?? [])] }
}
