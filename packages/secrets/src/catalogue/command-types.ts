import {
  checkArray,
  checkEpochMs,
  checkNumberType,
  checkOneOf,
  checkStringOrNumber,
  wrongArgument,
} from '@leastwise/base'
import type { SecretCatalogueCommand, SecretCatalogueInput } from './catalogue-events.ts'

const COMMAND_TYPES: readonly SecretCatalogueCommand['type'][] = [
  'create',
  'update-labels',
  'update',
  'rollback',
  'switch',
  'retire',
  'clear-up',
  'remove',
  'grant',
  'release',
  'release-node',
]

function checkNow(now: unknown): void {
  if (typeof now === 'number' && !Number.isFinite(now))
    throw new RangeError('expected a timestamp in epoch milliseconds')
  checkEpochMs('now', now)
}

function checkUpdate({ expiresAt, keep, next }: SecretCatalogueInput & { readonly type: 'update' }): void {
  if (expiresAt !== undefined) checkNumberType('expiresAt', expiresAt)
  if (keep !== undefined) checkNumberType('keep', keep)
  if (next !== undefined && typeof next !== 'boolean') throw wrongArgument('next', 'true or false', next)
}

function checkGrant({ references, now }: SecretCatalogueInput & { readonly type: 'grant' }): void {
  if (now !== undefined) checkNow(now)
  checkArray('references', references)
  for (const { secretId, version } of references) {
    checkStringOrNumber('secretId', secretId)
    if (version !== undefined) checkNumberType('version', version)
  }
}

/**
 * Checks the types of a command's fields except `value`, for callers in plain JavaScript.
 *
 * @throws TypeError if a field has a wrong type.
 */
export function checkCommandTypes(command: SecretCatalogueInput): void {
  checkOneOf('the type of a command', command.type, COMMAND_TYPES)
  if (command.type === 'grant') checkGrant(command)
  else if (command.type === 'release') checkStringOrNumber('taskId', command.taskId)
  else if (command.type === 'release-node') checkStringOrNumber('nodeId', command.nodeId)
  else {
    if (command.type !== 'clear-up') checkStringOrNumber('id', command.id)
    if (command.type !== 'remove') checkNow(command.now)
    if (command.type === 'update') checkUpdate(command)
    if ((command.type === 'update' || command.type === 'rollback') && command.minVersion !== undefined)
      checkNumberType('minVersion', command.minVersion)
    if (command.type === 'update-labels') checkNumberType('version', command.version)
    if (command.type === 'rollback' && command.to !== undefined) checkNumberType('to', command.to)
    if (command.type === 'switch' || command.type === 'retire') checkNumberType('valueVersion', command.valueVersion)
  }
}
