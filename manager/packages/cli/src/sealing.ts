import { resolve } from 'node:path'
import {
  ClusterError,
  createSecret,
  errorCodeOf,
  type ImportedSecrets,
  inspectSecret,
  readSecretVersions,
  retireSecretVersion,
  type SecretAnswer,
  type SecretImport,
  translateFileSystemError,
  updateSecret,
} from '@leastwise/contract'
import type { RemoteManager } from '@leastwise/operator'
import { createRemoteCaller } from '@leastwise/operator/remote-caller'
import { createSecretRotationCalls, type SecretRotationCalls } from '@leastwise/operator/rotate-secret'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { TrustError } from '@leastwise/trust'
import { openPublisher, type Publisher, type Sealer } from '@leastwise/trust/node'
import { type ParsedArguments, readListOption } from './flags/command.ts'
import { readPublisherOptions } from './flags/trust/publisher-flags.ts'
import { readTrustDirectory } from './flags/trust/trust-directory.ts'
import { lockOperatorDirectory } from './operator-lock.ts'
import { createRemotePublicationSync } from './remote-publication.ts'
import { importSealedValues } from './sealed-import.ts'
import { withTrustCommands } from './trust-hints.ts'
import { listSealedZones } from './trust-listing.ts'

/** A sealed secret at the manager, with the warnings of its publication. */
export type SentSecret = SecretAnswer & { readonly warnings?: readonly string[] }

/**
 * The commands for sealed secrets. Each signs and publishes a change, and only then sends it to the manager. The
 * manager's answers never decide which value is signed.
 */
export interface Sealing {
  readonly seal: (name: string, readInput: (maxBytes: number) => Promise<Uint8Array>) => Promise<SentSecret>
  /** Sends the signed value of one secret, or of each secret of the zone. */
  readonly sendAgain: (name: string | undefined) => AsyncGenerator<SentSecret, void, void>
  /** Seals each variable of an .env file. All values are signed before the first one is sent. */
  readonly import: (
    options: SecretImport,
    read: () => Promise<Uint8Array>,
  ) => Promise<ImportedSecrets & Pick<SentSecret, 'warnings'>>
  readonly rollBack: (name: string) => Promise<SentSecret>
  readonly rotationCalls: (name: string) => Promise<SecretRotationCalls>
  /** Returns the warnings that no earlier call of this function has returned. */
  readonly takeWarnings: () => Pick<SentSecret, 'warnings'>
}

/** More than the largest value. The publisher refuses a value that is too large, and names the limit. */
const MAX_VALUE_STDIN_BYTES = 512_000

/** Opens the publisher that `--trust` names. Its calls take the directory's lock, and collect its warnings. */
async function openLockedPublisher(place: string, given: ParsedArguments, manager: string | RemoteManager) {
  const directory = resolve(place)
  const warnings = new Set<string>()
  const onWarning = (warning: string): void => {
    warnings.add(withTrustCommands(warning))
  }
  const publisher = await openPublisher({ ...(await readPublisherOptions(directory, given)), onWarning })
  const sync = createRemotePublicationSync(publisher, manager, { warn: onWarning })
  const use = async <Result>(work: (sealer: Publisher & Sealer) => Promise<Result>): Promise<Result> => {
    const leave = await lockOperatorDirectory(directory)
    try {
      return await work(publisher)
    } catch (error) {
      throw translateFileSystemError(error, directory)
    } finally {
      leave()
    }
  }
  /** Like `use`, for work whose result goes to the manager. A directory that is behind may have a removed zone key. */
  const useNewest: typeof use = async (work) =>
    await use(async (sealer) => {
      await sync.check()
      const result = await work(sealer)
      await sync.upload()
      return result
    })
  /** Like `useNewest`, for a change that must be published before the manager gets it. */
  const publish: typeof use = async (work) =>
    await useNewest(async (sealer) => {
      const result = await work(sealer)
      if ((await sealer.status()).draft === null) return result
      throw new TrustError(
        'DRAFT_WAITING',
        'the change waits for signatures; when it has them, run secret seal --again NAME --trust DIR --zone ZONE for each changed secret. If you only lack a new key of another operator, get it, remove the folder draft, and repeat the command',
      )
    })
  return { use, useNewest, publish, warnings }
}

/** Returns the trust directory, and the zone of `--zone` or else the only zone of that directory. */
async function readDirectoryAndZone(given: ParsedArguments): Promise<readonly [place: string, zone: string]> {
  const [place = '', named] = [readTrustDirectory(given), readListOption(given, 'zone')]
  if (place === '')
    throw new ClusterError('USAGE', 'a sealed secret needs --trust DIR, or that directory in LEASTWISE_TRUST')
  const [zone = '', ...others] = named.length > 0 ? named : (await listSealedZones(place)).map((one) => one.zone)
  if (zone === '' || others.length > 0)
    throw new ClusterError('USAGE', 'a sealed secret needs exactly one zone; give it with --zone ZONE')
  return [place, zone]
}

const REPLACING_CALL = 'secret seal NAME --replace --trust DIR --zone ZONE'

/** @throws ClusterError `USAGE` if the directory or the zone is not known. */
export async function openSealing(given: ParsedArguments, manager: string | RemoteManager): Promise<Sealing> {
  const [place, zone] = await readDirectoryAndZone(given)
  const replace = given.options['replace'] === true
  const { use, useNewest, publish, warnings } = await openLockedPublisher(place, given, manager)
  const caller = createRemoteCaller(manager, new AbortController().signal)
  const { call } = caller

  /** Returns the manager's sealed secret of this name and zone, or null if it has to be created. */
  const find = async (name: string): Promise<SecretAnswer | null> => {
    const found = await call(inspectSecret, { secret: name }).catch((error: unknown) => {
      if (errorCodeOf(error) === 'NOT_FOUND') return null
      throw error
    })
    // The name in the answer is never signed in place of the given one, because the manager could choose it.
    if (found !== null && found.name.toLowerCase() !== name.toLowerCase())
      throw new ClusterError(
        'USAGE',
        'a sealed value is signed under the name of its secret; give the name, and not the id',
      )
    if (found === null || (found.sealed === true && (found.zones?.includes(zone) ?? true))) return found
    if (replace) return null
    const kind = found.sealed === true ? 'sealed for another zone' : 'not sealed'
    throw new ClusterError(
      'USAGE',
      `the manager has a secret ${name} that is ${kind}; choose another name, or run ${REPLACING_CALL}, which overwrites that secret`,
    )
  }
  /** Like `find`. The spelling matters, because `secrets.env` makes a variable of it. */
  const findSpelled: typeof find = async (name) => {
    const found = await find(name)
    if (found === null || found.name === name || name === name.toLowerCase()) return found
    // The manager would refuse the replacement only after the new value is published.
    if (replace && found.users.length + (found.grants?.length ?? 0) > 0)
      throw new SecretsError(
        'SECRET_IN_USE',
        `tasks or grants use the secret ${found.name}; end them, or keep its spelling`,
      )
    if (replace) return null
    warnings.add(`the secret keeps the spelling ${found.name}; to change that, run ${REPLACING_CALL}`)
    return found
  }
  const requireSecret = async (name: string): Promise<SecretAnswer> => {
    const found = await find(name)
    if (found !== null) return found
    throw new ClusterError('NOT_FOUND', 'the manager has no secret with this name; look at the list of secrets')
  }
  /** Ends a rotation at the manager, which takes no other value during a rotation. */
  const retireOtherValue = async (secret: string): Promise<void> => {
    for (const { state, valueVersion: version } of await call(readSecretVersions, { secret }))
      if (state === 'next' || state === 'previous') await call(retireSecretVersion, { secret, version, isSealed: true })
  }
  const send = async (
    name: string,
    found: SecretAnswer | null,
    value: Uint8Array,
    limits: Pick<SecretImport, 'service'> = {},
  ): Promise<SentSecret> => {
    if (found !== null) await retireOtherValue(found.id)
    const secret =
      found === null
        ? await call(createSecret, { name, value, zone, ...limits, replace, isSealed: true })
        : await call(updateSecret, { secret: found.id, value, isSealed: true })
    return warnings.size === 0 ? secret : { ...secret, warnings: [...warnings] }
  }

  const taken = new Set<string>()

  return {
    takeWarnings: () => {
      const fresh = [...warnings].filter((warning) => !taken.has(warning))
      for (const warning of fresh) taken.add(warning)
      return fresh.length === 0 ? {} : { warnings: fresh }
    },
    seal: async (name, readInput) => {
      // The manager is asked first, so that nothing is published for a secret that it would refuse.
      const found = await findSpelled(name)
      const value = await readInput(MAX_VALUE_STDIN_BYTES)
      const file = await publish(
        async (sealer) => await sealer.seal({ zone, name: found?.name ?? name, value }),
      ).finally(() => value.fill(0))
      return await send(name, found, file)
    },
    sendAgain: async function* (wanted) {
      const files = [...(await useNewest(async (sealer) => await sealer.sealedFiles({ zone })))]
      const { zones = [], warnings: standing = [] } = await use(async (sealer) => await sealer.status())
      const { spellings = [], lost = [] } = zones.find((each) => each.zone === zone) ?? {}
      if (lost.length > 0) for (const warning of standing) warnings.add(withTrustCommands(warning))
      const spell = (name: string): string => spellings.find((one) => one.toLowerCase() === name) ?? wanted ?? name
      const chosen = files
        .filter(([name]) => name === (wanted?.toLowerCase() ?? name))
        .map(([name, file]) => [spell(name), file] as const)
      if (chosen.length === 0 && lost.some((name) => name === (wanted?.toLowerCase() ?? name)))
        throw new TrustError('SEALED_FILE_MISSING', `these values are lost: ${lost.join(', ')}; seal each again`)
      if (chosen.length === 0)
        throw new ClusterError('NOT_FOUND', 'the zone has no such sealed secret; trust status lists its secrets')
      // A secret whose name is taken at the manager must not keep the other values from their tasks.
      const conflicts: unknown[] = []
      for (const [name, file] of chosen) {
        const found = await findSpelled(name).catch((error: unknown) => {
          if (errorCodeOf(error) !== 'USAGE') throw error
          conflicts.push(error)
        })
        if (found !== undefined) yield await send(name, found, file)
      }
      if (conflicts.length > 0) throw conflicts[0]
    },
    import: async (options, read) => {
      const imported = await importSealedValues({ zone, call, publish, send, find: findSpelled }, options, read)
      return warnings.size === 0 ? imported : { ...imported, warnings: [...(imported.warnings ?? []), ...warnings] }
    },
    rollBack: async (name) => {
      const found = await requireSecret(name)
      return await send(name, found, await publish(async (sealer) => await sealer.rollBack({ zone, name })))
    },
    rotationCalls: async (name) => {
      // A continued rotation may change the value at its source before it signs anything.
      await useNewest(async () => await Promise.resolve())
      const calls = createSecretRotationCalls((await requireSecret(name)).id, caller, { isSealed: true })
      return {
        ...calls,
        offer: async (value, replaced) =>
          await calls.offer(
            await publish(async (sealer) => await sealer.seal({ zone, name, value, next: true })),
            replaced,
          ),
        backTo: async (version) => {
          const { zones = [] } = await use(async (sealer) => await sealer.status())
          if (!zones.some((each) => each.zone === zone && each.rotating.includes(name.toLowerCase())))
            throw new ClusterError(
              'ROTATION_STOPPED',
              'the end of the rotation is signed already; continue the rotation',
            )
          return await calls.backTo(version)
        },
        withdraw: async (version, keep) => {
          await publish(async (sealer) => {
            await sealer.endRotation({ zone, name, keep })
          })
          await calls.withdraw(version, keep)
        },
      }
    },
  }
}
