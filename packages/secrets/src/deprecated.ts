// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from './parts.ts'

export type { AssignedSecret } from './parts.ts'
export type { AssignedTask } from './parts.ts'
export type { AssignmentChange } from './parts.ts'
export type { AssignmentView } from './parts.ts'
export type { Clock } from './parts.ts'
export type { Consumer } from './parts.ts'
export type { Decider } from './parts.ts'
export type { DeliveryPlan } from './parts.ts'
export type { ExchangeableMount } from './parts.ts'
export type { FileOwner } from './parts.ts'
export type { GrantReference } from './parts.ts'
export type { MemoryFile } from './parts.ts'
export type { MemoryMount } from './parts.ts'
export type { MountEntry } from './parts.ts'
export type { PlaceOptions } from './parts.ts'
export type { Placeholder } from './parts.ts'
export type { PlannedFile } from './parts.ts'
export type { Reach } from './parts.ts'
export type { Reference } from './parts.ts'
export type { RefusedValue } from './parts.ts'
export type { SecretDetails } from './parts.ts'
export type { SecretFile } from './parts.ts'
export type { SecretMount } from './parts.ts'
export type { SecretName } from './parts.ts'
export type { SecretReader } from './parts.ts'
export type { SecretVersion } from './parts.ts'
export type { SecretsErrorFacts } from './parts.ts'
export type { SwapArea } from './parts.ts'
export type { TaskFiles } from './parts.ts'
export type { TaskPlace } from './parts.ts'
export type { Template } from './parts.ts'
export type { TemplateFormat } from './parts.ts'

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const DEFAULT_FILE_MODE = 0o400

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const FRESH_CURSOR = ''

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_CHANGES = 100_000

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_CURSOR_LENGTH = 64

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_ID_LENGTH = 128

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_KEPT_VALUES = 30

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_LABELS = 64

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_LABEL_KEY_BYTES = 128

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_LABEL_VALUE_BYTES = 4096

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_OWNER_ID = 0xffff_fffe

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_PLACES = 256

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_PROC_TEXT_LENGTH = 8_388_608

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_REFERENCES = 256

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_REFERENCE_LENGTH = 512

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_SECRET_BYTES = 511_999

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_SECRET_NAME_LENGTH = 64

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_TARGET_BYTES = 255

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_TASK_SECRETS = 4096

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_TEMPLATE_BYTES = 65_536

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const MAX_VERSIONS = 100

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const applySet: typeof parts.applySet = parts.applySet

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const catalogueHistory: typeof parts.catalogueHistory = parts.catalogueHistory

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const changedSecrets: typeof parts.changedSecrets = parts.changedSecrets

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const checkFiles: typeof parts.checkFiles = parts.checkFiles

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const checkPlace: typeof parts.checkPlace = parts.checkPlace

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const checkReach: typeof parts.checkReach = parts.checkReach

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const checkSet: typeof parts.checkSet = parts.checkSet

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const checkTarget: typeof parts.checkTarget = parts.checkTarget

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const deliver: typeof parts.deliver = parts.deliver

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const filesOf: typeof parts.filesOf = parts.filesOf

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const formatReference: typeof parts.formatReference = parts.formatReference

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const grantOf: typeof parts.grantOf = parts.grantOf

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const incrementalSet: typeof parts.incrementalSet = parts.incrementalSet

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const inspectSecret: typeof parts.inspectSecret = parts.inspectSecret

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const memoryMount: typeof parts.memoryMount = parts.memoryMount

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const mountOf: typeof parts.mountOf = parts.mountOf

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const parseMountInfo: typeof parts.parseMountInfo = parts.parseMountInfo

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const parseReference: typeof parts.parseReference = parts.parseReference

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const parseSecretName: typeof parts.parseSecretName = parts.parseSecretName

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const parseService: typeof parts.parseService = parts.parseService

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const parseSwaps: typeof parts.parseSwaps = parts.parseSwaps

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const parseTemplate: typeof parts.parseTemplate = parts.parseTemplate

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const planDelivery: typeof parts.planDelivery = parts.planDelivery

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const reachOf: typeof parts.reachOf = parts.reachOf

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const readTemplates: typeof parts.readTemplates = parts.readTemplates

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const renderTemplate: typeof parts.renderTemplate = parts.renderTemplate

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const restrict: typeof parts.restrict = parts.restrict

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const secretHasValue: typeof parts.secretHasValue = parts.secretHasValue

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const secretVersions: typeof parts.secretVersions = parts.secretVersions

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const touchedSecrets: typeof parts.touchedSecrets = parts.touchedSecrets

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const validValuesOf: typeof parts.validValuesOf = parts.validValuesOf

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const withTemplates: typeof parts.withTemplates = parts.withTemplates

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const withdraw: typeof parts.withdraw = parts.withdraw

/** @deprecated Import it from `leastwise/secrets/parts`. */
export const withdrawExcept: typeof parts.withdrawExcept = parts.withdrawExcept
