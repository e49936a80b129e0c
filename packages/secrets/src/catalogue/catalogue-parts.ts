import type { AssignedSecret, AssignedTask } from '../assignments/assignment-set.ts'
import type { SecretName } from '../secret-name.ts'
import type { GrantReference } from './catalogue-events.ts'
import type { PersistentMap } from './persistent-map.ts'
import type { Reach } from './reach.ts'
import type { SecretValues } from './secret-values.ts'

/** A secret in the state of the catalogue. Its value is a `Secret`, so printing the state does not reveal it. */
export interface CataloguedSecret extends AssignedSecret, Reach {
  readonly name: SecretName
  readonly labels: Readonly<Record<string, string>>
  readonly createdAt: number
  readonly updatedAt: number
  readonly version: number
  readonly valueVersion: number
  readonly values: SecretValues
}

/** A task that was granted secrets, with its node and the file for each secret. */
export interface GrantedTask extends AssignedTask {
  readonly nodeId: string
  readonly references: readonly GrantReference[]
}

/** The tasks of one node, or the tasks that use one secret, by task id. */
export type TaskSet = PersistentMap<GrantedTask>

declare const opaque: unique symbol

/** The immutable state of {@link secretCatalogue}. It is opaque: read it with functions such as `listSecrets`. */
export interface SecretCatalogueState {
  readonly [opaque]: true
}

/** The internal fields of the catalogue's state. They may change between releases, whereas the events must not. */
export interface CatalogueParts {
  readonly secrets: PersistentMap<CataloguedSecret>
  /** The versions of each secret whose value has ever changed. Other secrets are not in this map. */
  readonly updated: PersistentMap<SecretValues>
  readonly idsByName: PersistentMap<string>
  readonly tasks: PersistentMap<GrantedTask>
  readonly tasksByNode: PersistentMap<TaskSet>
  readonly tasksBySecret: PersistentMap<TaskSet>
}
