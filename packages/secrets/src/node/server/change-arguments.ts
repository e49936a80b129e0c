// Checks the arguments of `put`, `setZones` and `grant` for an application's mistakes. None of these checks reads the
// state.

import { checkOption, checkOptions, OPTION_TYPES, plainClassOf } from '@leastwise/base'
import { checkReach } from '../../catalogue/reach.ts'
import { checkValueSize } from '../../limits.ts'
import { checkSetNames } from '../tmpfs/task-sets.ts'
import type { WantedGrant } from './plan-changes.ts'
import type { Secrets } from './secrets-types.ts'

const TYPES = /* @__PURE__ */ (() => ({
  ...OPTION_TYPES,
  'a list of zones': Array.isArray,
  'an object from file names to names of secrets': (value: unknown): boolean =>
    OPTION_TYPES['an object'](value) &&
    (plainClassOf(value) === 'Object' || Object.getPrototypeOf(value) === null) &&
    Object.values(value).every((name) => typeof name === 'string'),
}))()
const GRANT = {
  taskId: 'a string',
  nodeId: 'a string',
  files: 'an object from file names to names of secrets',
} as const

/** With these options, an application probably wants to send the job itself. */
const JOB_OPTIONS = ['payload', 'data', 'spec', 'command', 'env']

function explainJobOption(task: unknown): void {
  const option = Object.keys(Object(task) as object).find((name) => JOB_OPTIONS.includes(name))
  if (option !== undefined)
    throw new TypeError(
      `secrets.grant has no option "${option}"; it has taskId, nodeId, files. To send a job, store it with secrets.put('job-1', JSON.stringify(job)), and grant it with files: { 'job.json': 'job-1' }. The worker's run reads that file in task.directory, and gives the command and env to task.start`,
    )
}

/** Checks the value and the options of `put`, and returns its zones. */
export function readPutArguments(
  value: string | Uint8Array,
  options: { readonly zones?: readonly string[] },
): readonly string[] | undefined {
  checkOption('secrets.put', 'value', value, 'a string or bytes', TYPES)
  // `zones: undefined` is refused, because it would open the secret to each zone.
  const zonesType = 'zones' in Object(options) ? 'a list of zones' : 'a list of zones?'
  // `checkReach` validates the names of the zones, and returns them sorted and without duplicates.
  const { zones } = checkReach(checkOptions('secrets.put', options, { zones: zonesType }, TYPES))
  checkValueSize(value.length)
  return zones
}

export function readZones(zones: readonly string[]): readonly string[] {
  checkOption('secrets.setZones', 'zones', zones, 'a list of zones', TYPES)
  return checkReach({ zones }).zones ?? []
}

export function readGrant(task: Parameters<Secrets['grant']>[0]): WantedGrant {
  explainJobOption(task)
  const { taskId, nodeId, files } = checkOptions('secrets.grant', task, GRANT, TYPES)
  const sortedFiles = Object.entries(files).sort(([a], [b]) => (a < b ? -1 : 1))
  // This refuses names such as `..data`, which the worker needs for itself in the task's directory.
  checkSetNames(sortedFiles.map(([name]) => ({ name })))
  return { taskId, nodeId, files: sortedFiles }
}
