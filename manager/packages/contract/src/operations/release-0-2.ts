import type { AnyOperation } from '../calls/operation.ts'
import * as ca from './ca.ts'
import * as health from './health.ts'
import * as keys from './keys.ts'
import * as nodes from './nodes.ts'
import * as operators from './operators.ts'
import * as root from './root.ts'
import * as secretRotation from './secret-rotation.ts'
import * as secrets from './secrets.ts'
import * as settings from './settings.ts'
import * as tasks from './tasks.ts'
import * as tokens from './tokens.ts'

/** The operations for which a manager of release 0.2 ignored unknown fields. */
export const OPERATIONS_OF_RELEASE_0_2 = [
  ca,
  health,
  keys,
  nodes,
  operators,
  root,
  secretRotation,
  secrets,
  settings,
  tasks,
  tokens,
]
  .flatMap((noun) => Object.values<unknown>(noun))
  .filter((value): value is AnyOperation => typeof value === 'object' && value !== null && 'path' in value)
