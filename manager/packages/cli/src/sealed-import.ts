import {
  ClusterError,
  grantSecret,
  type ImportedSecrets,
  type OperationCaller,
  type SecretAnswer,
  type SecretImport,
} from '@leastwise/contract'
import { readImportedValues } from '@leastwise/manager'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import type { Sealer } from '@leastwise/trust/node'

/** The steps of `secret seal`, which an import takes for each variable. */
interface SealingSteps extends Pick<OperationCaller<'remote'>, 'call'> {
  readonly zone: string
  /** Returns the manager's sealed secret, or null if it has to be created. */
  readonly find: (name: string) => Promise<SecretAnswer | null>
  readonly publish: (work: (sealer: Sealer) => Promise<void>) => Promise<void>
  readonly send: (
    name: string,
    found: SecretAnswer | null,
    file: Uint8Array,
    limits: Pick<SecretImport, 'service'>,
  ) => Promise<SecretAnswer>
}

/** Seals each variable of an .env file. Each name is checked before the first value is signed. */
export async function importSealedValues(
  { zone, call, find, publish, send }: SealingSteps,
  { grant, service, ...options }: SecretImport,
  read: () => Promise<Uint8Array>,
): Promise<ImportedSecrets> {
  if ((grant?.zone ?? zone) !== zone)
    throw new ClusterError('USAGE', `only nodes of the zone ${zone} can open these values; grant them to that zone`)
  const content = await read()
  const { values, ...left } = await readImportedValues(content, options).finally(() => content.fill(0))
  const sealed: { readonly name: string; readonly found: SecretAnswer | null; readonly file: Uint8Array }[] = []
  try {
    const before: (SecretAnswer | null)[] = []
    for (const { name } of values) before.push(await find(name))
    const services = String(String(service).split(',').sort())
    const other = before.find(
      (one) => one !== null && service !== undefined && String(one.services?.toSorted()) !== services,
    )
    if (other)
      throw new SecretsError('SECRET_EXISTS', `${other.name}: the secret exists with other services; remove it first`)
    await publish(async (sealer) => {
      // The longest value comes first. If it is too long, nothing is signed.
      const longestFirst = [...values.entries()].sort(([, one], [, other]) => other.value.length - one.value.length)
      for (const [at, { name, value }] of longestFirst) {
        const found = before[at] ?? null
        sealed[at] = { name, found, file: await sealer.seal({ zone, name: found?.name ?? name, value }) }
      }
    })
  } finally {
    for (const { value } of values) value.fill(0)
  }
  const names = { created: [] as string[], updated: [] as string[], unchanged: [] as string[] }
  for (const { name, found, file } of sealed) {
    const { id, valueVersion } = await send(name, found, file, service === undefined ? {} : { service })
    if (grant !== undefined) await call(grantSecret, { secret: id }, grant)
    names[found === null ? 'created' : found.valueVersion === valueVersion ? 'unchanged' : 'updated'].push(name)
  }
  return { ...names, ...left }
}
