import { secretCatalogue } from '@leastwise/secrets/catalogue/catalogue.ts'
import type { SecretCatalogueCommand } from '@leastwise/secrets/catalogue/catalogue-commands.ts'
import type { SecretCatalogueEvent } from '@leastwise/secrets/catalogue/catalogue-events.ts'
import {
  catalogueHistory,
  inspectSecret,
  listSecrets,
  type SecretDetails,
  type SecretVersion,
  secretVersions,
} from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { SecretCatalogueState } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { MAX_VERSIONS } from '@leastwise/secrets/limits.ts'
import type { StatePart } from '../../state-part.ts'
import { jsonByteLength } from '../../stored-size.ts'
import { say, verbatim, withWhy } from '../../wording/wording.ts'
import { findTask } from '../tasks/task-records.ts'
import { listSecretSteps, type SecretNeighbours } from './secret-steps.ts'
import { describeSecretUses } from './secret-uses.ts'
import { SOURCE_PATH_LABEL } from './source-labels.ts'

/** The estimated size of a secret's names, ids and timestamps in a snapshot. */
const SECRET_OVERHEAD_BYTES = 512
/** The estimated size of the number and timestamps of one version in a snapshot. */
const VERSION_OVERHEAD_BYTES = 512

const base64SizeOf = (sizeBytes: number): number => 4 * Math.ceil(sizeBytes / 3)

type SecretMetadata = Pick<SecretDetails, 'labels' | 'services' | 'zones'>

/** A snapshot can hold the labels twice: in `secret-created` and in `secret-labelled`. */
const sizeOfLabels = (labels: SecretMetadata['labels']): number => 2 * jsonByteLength(labels)

const sizeOfMetadata = ({ labels, zones = [], services = [] }: SecretMetadata): number =>
  sizeOfLabels(labels) + jsonByteLength([zones, services])

type VersionSizeFields = Pick<SecretVersion, 'retiredAt' | 'sizeBytes'>

const sizeOfVersion = ({ retiredAt, sizeBytes }: VersionSizeFields): number =>
  VERSION_OVERHEAD_BYTES + (retiredAt === undefined ? base64SizeOf(sizeBytes) : 0)

const sizeOfVersions = (versions: readonly VersionSizeFields[], secret: SecretMetadata): number =>
  versions.reduce(
    (sum, one) => sum + sizeOfVersion(one),
    SECRET_OVERHEAD_BYTES - VERSION_OVERHEAD_BYTES + sizeOfMetadata(secret),
  )

function storedSizeDelta(secrets: SecretCatalogueState, event: SecretCatalogueEvent): number {
  if (event.type === 'secret-created')
    return SECRET_OVERHEAD_BYTES + base64SizeOf(event.value.length) + sizeOfMetadata(event)
  if (event.type === 'secret-restored') return sizeOfVersions(event.versions, event)
  const secret = 'id' in event ? inspectSecret(secrets, event.id) : null
  if (secret === null) return 0
  const versions = secretVersions(secrets, secret.id)
  const sizeOf = (wanted: number | undefined): number =>
    base64SizeOf(versions.find(({ valueVersion }) => valueVersion === wanted)?.sizeBytes ?? 0)
  switch (event.type) {
    case 'secret-labelled':
      return sizeOfLabels(event.labels) - sizeOfLabels(secret.labels)
    case 'secret-removed':
      return -sizeOfVersions(versions, secret)
    case 'value-updated': {
      // If the list of versions is full, the new version adds no overhead. The oldest version that no longer has a
      // value is dropped from the list.
      const row = versions.length < MAX_VERSIONS ? VERSION_OVERHEAD_BYTES : 0
      return row + (event.value === undefined ? sizeOf(event.from) : base64SizeOf(event.value.length))
    }
    case 'version-retired':
      return -sizeOf(event.valueVersion)
    case 'value-switched':
    case 'task-granted':
    case 'task-released':
      return 0
  }
}

/** The secrets with their versions, and the grants to tasks. The size of a grant is counted in the size of the task. */
export const secretsStatePart: StatePart<
  SecretCatalogueState,
  SecretCatalogueCommand,
  SecretCatalogueEvent,
  SecretNeighbours
> = {
  ...secretCatalogue,
  history: catalogueHistory,
  *readers(catalogue, { cluster, secrets }) {
    for (const { id, what } of secrets)
      for (const { taskId, nodeId } of inspectSecret(catalogue, id)?.users ?? []) {
        const uses = describeSecretUses(findTask(cluster.tasks, taskId), id)
        yield withWhy({ kind: 'task', id: taskId, nodeId }, say`it has ${what} ${verbatim(uses)}`)
      }
    const from = secrets[0].labels[SOURCE_PATH_LABEL]
    if (from !== undefined)
      yield withWhy({ kind: 'source', id: from }, say`the value comes from there; check who has access to the source`)
  },
  incidents: {
    breakIn: (_secrets, breakIn) => listSecretSteps(breakIn).map((step) => ({ step })),
    // The next version of each secret skips the lost numbers: see `minNextVersionOf`.
    *restore(secrets) {
      if (listSecrets(secrets).length > 0)
        yield {
          step: {
            kind: 'secret',
            id: 'all',
            why: 'Secrets that were changed since have their former values. Update the plain ones again',
            command: ['secret', 'ls'],
          },
        }
    },
    retirement: { unaffected: 'Only an operator can replace the values. They are exposed only after a break-in.' },
  },

  kinds: {
    'secret-created': { effect: 'gives' },
    'secret-labelled': { effect: 'gives' },
    'value-updated': { effect: 'takes' },
    'value-switched': { effect: 'gives' },
    'version-retired': { effect: 'takes' },
    'secret-restored': { effect: 'snapshot-only' },
    'secret-removed': { effect: 'takes' },
    'task-granted': { effect: 'gives' },
    'task-released': { effect: 'gives' },
  },
  sizeChange: storedSizeDelta,
}
