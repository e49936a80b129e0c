import type { UnknownField } from '@bufbuild/protobuf'

/**
 * The field numbers of SwarmKit's ContainerSpec that this package does not support, and that change a task's rights or
 * requirements.
 */
const UNSUPPORTED_CONTAINER_FIELDS: ReadonlyMap<number, string> = new Map([
  [8, 'mounts'],
  [11, 'groups'],
  [13, 'tty'],
  [15, 'dns_config'],
  [16, 'healthcheck'],
  [17, 'hosts'],
  [18, 'open_stdin'],
  [19, 'read_only'],
  [20, 'stop_signal'],
  [21, 'configs'],
  [22, 'privileges'],
  [23, 'init'],
  [24, 'isolation'],
  [25, 'pids_limit'],
  [26, 'sysctls'],
  [27, 'capability_add'],
  [28, 'capability_drop'],
  [29, 'ulimits'],
  [30, 'oom_score_adj'],
])

/**
 * The field numbers of SwarmKit's TaskSpec that this package does not support, and that change a task's rights or
 * requirements.
 */
const UNSUPPORTED_TASK_SPEC_FIELDS: ReadonlyMap<number, string> = new Map([[2, 'resources']])

/**
 * The numbers of the protobuf fields that are ignored, because those fields concern only the manager or the pulling of
 * images.
 */
const IGNORED_FIELD_NUMBERS = { container: new Set([10]), spec: new Set([4, 5, 6, 9, 11]) }

/**
 * The unsupported protobuf fields whose type is a nested message. Docker's manager sends these fields even if they are
 * empty.
 */
const MESSAGE_TYPED_FIELDS: ReadonlySet<string> = new Set([
  'dns_config',
  'healthcheck',
  'init',
  'privileges',
  'resources',
])

/**
 * Whether an encoded message has no fields, or only fields that are empty messages. The first byte of `data` is the
 * message's length.
 */
const isEmptyMessage = (data: Uint8Array): boolean =>
  data.length % 2 === 1 && data.subarray(1).every((byte, at) => at % 2 === 0 || byte === 0)

function unknownFieldNames(
  fields: readonly UnknownField[] | undefined,
  names: ReadonlyMap<number, string>,
  ignored: ReadonlySet<number>,
): readonly string[] {
  return (fields ?? []).flatMap(({ no, data }) => {
    const name = names.get(no) ?? `field ${no}`
    return ignored.has(no) || (MESSAGE_TYPED_FIELDS.has(name) && isEmptyMessage(data)) ? [] : [name]
  })
}

/** Returns the names of the fields in a task's specification that this package does not support. */
export const findUnsupportedFields = (
  container: readonly UnknownField[] | undefined,
  spec: readonly UnknownField[] | undefined,
): readonly string[] => [
  ...new Set([
    ...unknownFieldNames(container, UNSUPPORTED_CONTAINER_FIELDS, IGNORED_FIELD_NUMBERS.container),
    ...unknownFieldNames(spec, UNSUPPORTED_TASK_SPEC_FIELDS, IGNORED_FIELD_NUMBERS.spec),
  ]),
]
