// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AssignedSecret} from `leastwise/secrets/parts`. */
  AssignedSecret,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AssignedTask} from `leastwise/secrets/parts`. */
  AssignedTask,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AssignmentChange} from `leastwise/secrets/parts`. */
  AssignmentChange,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AssignmentView} from `leastwise/secrets/parts`. */
  AssignmentView,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Clock} from `leastwise/secrets/parts`. */
  Clock,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Consumer} from `leastwise/secrets/parts`. */
  Consumer,
} from '../parts.ts'

/** @deprecated Import {@link parts.DEFAULT_FILE_MODE} from `leastwise/secrets/parts`. */
export const DEFAULT_FILE_MODE = 0o400

export type {
  /** @deprecated Import {@link parts.Decider} from `leastwise/secrets/parts`. */
  Decider,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.DeliveryPlan} from `leastwise/secrets/parts`. */
  DeliveryPlan,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ExchangeableMount} from `leastwise/secrets/parts`. */
  ExchangeableMount,
} from '../parts.ts'

/** @deprecated Import {@link parts.FRESH_CURSOR} from `leastwise/secrets/parts`. */
export const FRESH_CURSOR = ''

export type {
  /** @deprecated Import {@link parts.FileOwner} from `leastwise/secrets/parts`. */
  FileOwner,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.GrantReference} from `leastwise/secrets/parts`. */
  GrantReference,
} from '../parts.ts'

/** @deprecated Import {@link parts.MAX_CHANGES} from `leastwise/secrets/parts`. */
export const MAX_CHANGES = 100_000

/** @deprecated Import {@link parts.MAX_CURSOR_LENGTH} from `leastwise/secrets/parts`. */
export const MAX_CURSOR_LENGTH = 64

/** @deprecated Import {@link parts.MAX_ID_LENGTH} from `leastwise/secrets/parts`. */
export const MAX_ID_LENGTH = 128

/** @deprecated Import {@link parts.MAX_KEPT_VALUES} from `leastwise/secrets/parts`. */
export const MAX_KEPT_VALUES = 30

/** @deprecated Import {@link parts.MAX_LABELS} from `leastwise/secrets/parts`. */
export const MAX_LABELS = 64

/** @deprecated Import {@link parts.MAX_LABEL_KEY_BYTES} from `leastwise/secrets/parts`. */
export const MAX_LABEL_KEY_BYTES = 128

/** @deprecated Import {@link parts.MAX_LABEL_VALUE_BYTES} from `leastwise/secrets/parts`. */
export const MAX_LABEL_VALUE_BYTES = 4096

/** @deprecated Import {@link parts.MAX_OWNER_ID} from `leastwise/secrets/parts`. */
export const MAX_OWNER_ID = 0xffff_fffe

/** @deprecated Import {@link parts.MAX_PLACES} from `leastwise/secrets/parts`. */
export const MAX_PLACES = 256

/** @deprecated Import {@link parts.MAX_PROC_TEXT_LENGTH} from `leastwise/secrets/parts`. */
export const MAX_PROC_TEXT_LENGTH = 8_388_608

/** @deprecated Import {@link parts.MAX_REFERENCES} from `leastwise/secrets/parts`. */
export const MAX_REFERENCES = 256

/** @deprecated Import {@link parts.MAX_REFERENCE_LENGTH} from `leastwise/secrets/parts`. */
export const MAX_REFERENCE_LENGTH = 512

/** @deprecated Import {@link parts.MAX_SECRET_BYTES} from `leastwise/secrets/parts`. */
export const MAX_SECRET_BYTES = 511_999

/** @deprecated Import {@link parts.MAX_SECRET_NAME_LENGTH} from `leastwise/secrets/parts`. */
export const MAX_SECRET_NAME_LENGTH = 64

/** @deprecated Import {@link parts.MAX_TARGET_BYTES} from `leastwise/secrets/parts`. */
export const MAX_TARGET_BYTES = 255

/** @deprecated Import {@link parts.MAX_TASK_SECRETS} from `leastwise/secrets/parts`. */
export const MAX_TASK_SECRETS = 4096

/** @deprecated Import {@link parts.MAX_TEMPLATE_BYTES} from `leastwise/secrets/parts`. */
export const MAX_TEMPLATE_BYTES = 65_536

/** @deprecated Import {@link parts.MAX_VERSIONS} from `leastwise/secrets/parts`. */
export const MAX_VERSIONS = 100

export type {
  /** @deprecated Import {@link parts.MemoryFile} from `leastwise/secrets/parts`. */
  MemoryFile,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.MemoryMount} from `leastwise/secrets/parts`. */
  MemoryMount,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.MountEntry} from `leastwise/secrets/parts`. */
  MountEntry,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.PlaceOptions} from `leastwise/secrets/parts`. */
  PlaceOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Placeholder} from `leastwise/secrets/parts`. */
  Placeholder,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.PlannedFile} from `leastwise/secrets/parts`. */
  PlannedFile,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Reach} from `leastwise/secrets/parts`. */
  Reach,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Reference} from `leastwise/secrets/parts`. */
  Reference,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RefusedValue} from `leastwise/secrets/parts`. */
  RefusedValue,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SecretDetails} from `leastwise/secrets/parts`. */
  SecretDetails,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SecretFile} from `leastwise/secrets/parts`. */
  SecretFile,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SecretName} from `leastwise/secrets/parts`. */
  SecretName,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SecretReader} from `leastwise/secrets/parts`. */
  SecretReader,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SecretVersion} from `leastwise/secrets/parts`. */
  SecretVersion,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SecretsErrorFacts} from `leastwise/secrets/parts`. */
  SecretsErrorFacts,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SwapArea} from `leastwise/secrets/parts`. */
  SwapArea,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TaskFiles} from `leastwise/secrets/parts`. */
  TaskFiles,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TaskPlace} from `leastwise/secrets/parts`. */
  TaskPlace,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Template} from `leastwise/secrets/parts`. */
  Template,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TemplateFormat} from `leastwise/secrets/parts`. */
  TemplateFormat,
} from '../parts.ts'

/** @deprecated Import {@link parts.applySet} from `leastwise/secrets/parts`. */
export const applySet: typeof parts.applySet = parts.applySet

/** @deprecated Import {@link parts.changedSecrets} from `leastwise/secrets/parts`. */
export const changedSecrets: typeof parts.changedSecrets = parts.changedSecrets

/** @deprecated Import {@link parts.checkFiles} from `leastwise/secrets/parts`. */
export const checkFiles: typeof parts.checkFiles = parts.checkFiles

/** @deprecated Import {@link parts.checkPlace} from `leastwise/secrets/parts`. */
export const checkPlace: typeof parts.checkPlace = parts.checkPlace

/** @deprecated Import {@link parts.checkReach} from `leastwise/secrets/parts`. */
export const checkReach: typeof parts.checkReach = parts.checkReach

/** @deprecated Import {@link parts.checkSet} from `leastwise/secrets/parts`. */
export const checkSet: typeof parts.checkSet = parts.checkSet

/** @deprecated Import {@link parts.checkTarget} from `leastwise/secrets/parts`. */
export const checkTarget: typeof parts.checkTarget = parts.checkTarget

/** @deprecated Import {@link parts.filesOf} from `leastwise/secrets/parts`. */
export const filesOf: typeof parts.filesOf = parts.filesOf

/** @deprecated Import {@link parts.formatReference} from `leastwise/secrets/parts`. */
export const formatReference: typeof parts.formatReference = parts.formatReference

/** @deprecated Import {@link parts.grantOf} from `leastwise/secrets/parts`. */
export const grantOf: typeof parts.grantOf = parts.grantOf

/** @deprecated Import {@link parts.incrementalSet} from `leastwise/secrets/parts`. */
export const incrementalSet: typeof parts.incrementalSet = parts.incrementalSet

/** @deprecated Import {@link parts.inspectSecret} from `leastwise/secrets/parts`. */
export const inspectSecret: typeof parts.inspectSecret = parts.inspectSecret

/** @deprecated Import {@link parts.mountOf} from `leastwise/secrets/parts`. */
export const mountOf: typeof parts.mountOf = parts.mountOf

/** @deprecated Import {@link parts.parseMountInfo} from `leastwise/secrets/parts`. */
export const parseMountInfo: typeof parts.parseMountInfo = parts.parseMountInfo

/** @deprecated Import {@link parts.parseReference} from `leastwise/secrets/parts`. */
export const parseReference: typeof parts.parseReference = parts.parseReference

/** @deprecated Import {@link parts.parseSecretName} from `leastwise/secrets/parts`. */
export const parseSecretName: typeof parts.parseSecretName = parts.parseSecretName

/** @deprecated Import {@link parts.parseService} from `leastwise/secrets/parts`. */
export const parseService: typeof parts.parseService = parts.parseService

/** @deprecated Import {@link parts.parseSwaps} from `leastwise/secrets/parts`. */
export const parseSwaps: typeof parts.parseSwaps = parts.parseSwaps

/** @deprecated Import {@link parts.parseTemplate} from `leastwise/secrets/parts`. */
export const parseTemplate: typeof parts.parseTemplate = parts.parseTemplate

/** @deprecated Import {@link parts.reachOf} from `leastwise/secrets/parts`. */
export const reachOf: typeof parts.reachOf = parts.reachOf

/** @deprecated Import {@link parts.readTemplates} from `leastwise/secrets/parts`. */
export const readTemplates: typeof parts.readTemplates = parts.readTemplates

/** @deprecated Import {@link parts.renderTemplate} from `leastwise/secrets/parts`. */
export const renderTemplate: typeof parts.renderTemplate = parts.renderTemplate

/** @deprecated Import {@link parts.restrict} from `leastwise/secrets/parts`. */
export const restrict: typeof parts.restrict = parts.restrict

/** @deprecated Import {@link parts.secretHasValue} from `leastwise/secrets/parts`. */
export const secretHasValue: typeof parts.secretHasValue = parts.secretHasValue

/** @deprecated Import {@link parts.secretVersions} from `leastwise/secrets/parts`. */
export const secretVersions: typeof parts.secretVersions = parts.secretVersions

/** @deprecated Import {@link parts.touchedSecrets} from `leastwise/secrets/parts`. */
export const touchedSecrets: typeof parts.touchedSecrets = parts.touchedSecrets

/** @deprecated Import {@link parts.validValuesOf} from `leastwise/secrets/parts`. */
export const validValuesOf: typeof parts.validValuesOf = parts.validValuesOf

/** @deprecated Import {@link parts.withTemplates} from `leastwise/secrets/parts`. */
export const withTemplates: typeof parts.withTemplates = parts.withTemplates

/** @deprecated Import {@link parts.withdrawExcept} from `leastwise/secrets/parts`. */
export const withdrawExcept: typeof parts.withdrawExcept = parts.withdrawExcept
