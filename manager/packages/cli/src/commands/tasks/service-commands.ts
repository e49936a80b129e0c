import {
  applyService,
  awaitService,
  ClusterError,
  createService,
  encodeRequest,
  forgetServiceVolume,
  inspectService,
  listServices,
  readServiceOutput,
  removeService,
  restartService,
  rollBackService,
  updateService,
} from '@leastwise/contract'
import { type OperatorCommand, readStringOption } from '../../flags/command.ts'
import { completeTaskInputFromFlags, completeTaskInputOrSignedWork, SIGNED_WORK_FLAGS } from '../../flags/work-flags.ts'
import {
  formatSameTagNotice,
  formatServiceDetails,
  formatServiceProgress,
  formatServices,
  formatServiceWaitingNotice,
} from '../../output/service-table.ts'
import { buildRequest, defineCommand } from '../define-command.ts'

const SERVICE_OPTIONS_USAGE =
  '[--replicas N] [--zone ZONE|--node NODE] [--node-label KEY=VALUE ...] [--secret source=NAME[,target=FILE] ...] [OPTION ...] [--image NAME|--handler NAME] [-- COMMAND [ARG ...]]'

/** The length of a shortened task id. Commands accept an id prefix of this length. */
const TASK_ID_PREFIX_CHARS = 8

const formatServiceName = ({ name }: { readonly name: string }): string => name

export const serviceCommands: readonly OperatorCommand[] = [
  defineCommand(createService, {
    name: 'service create',
    usage: `service create --name NAME ${SERVICE_OPTIONS_USAGE}`,
    summary: 'keep replicas of a command, an image or a function running; it is idempotent',
    takesRest: true,
    flags: [['--replace', 'if the service exists and differs, give it this definition'], ...SIGNED_WORK_FLAGS],
    ask: async (input, { given }) => {
      const [named, signed] = [readStringOption(given, 'name'), readStringOption(given, 'signed')]
      if ((named ?? signed) === undefined) throw new ClusterError('USAGE', '--name is missing; name the service')
      const { service, ...definition } = await completeTaskInputOrSignedWork<typeof input & { service?: string }>(
        input,
        given,
      )
      if (named !== undefined && named !== (service ?? named))
        throw new ClusterError('USAGE', 'the work is signed for another service; leave --name out, or sign it again')
      const name = named ?? service ?? signed ?? ''
      return buildRequest(given.options['replace'] === true ? applyService : createService, { ...definition, name })
    },
    show: formatServiceName,
    notice: formatServiceWaitingNotice,
  }),
  defineCommand(listServices, {
    name: 'service ls',
    summary: 'list services, how many of their replicas run, and why others do not',
    show: formatServices,
  }),
  defineCommand(inspectService, {
    name: 'service inspect',
    summary: 'show everything about a service, with its tasks',
    show: formatServiceDetails,
  }),
  defineCommand(readServiceOutput, {
    name: 'service logs',
    summary: 'print what the present and the last tasks of a service have printed; task logs --follow follows one',
    pem: ['text'],
    show: ({ taskId, text }) => `${taskId.slice(0, TASK_ID_PREFIX_CHARS)} | ${text.replace(/\n?$/, '\n')}`,
    to: ({ stream }) => stream,
  }),
  defineCommand(awaitService, {
    name: 'service wait',
    summary: 'wait until exactly the desired replicas run, and say what is missing; fail if an update stops',
    progress: ({ positionals: [name = ''] }) => ({
      call: encodeRequest(inspectService, { name }),
      show: formatServiceProgress,
    }),
    show: ({ name, running }) => `${name} runs with ${running} ${running === 1 ? 'copy' : 'copies'}`,
  }),
  defineCommand(updateService, {
    name: 'service update',
    usage: `service update SERVICE ${SERVICE_OPTIONS_USAGE}`,
    summary:
      'change what is given, with a rolling update; --secret, --env, --template and --jwt replace all of their kind',
    takesRest: true,
    ask: async (input, { given }) => buildRequest(updateService, await completeTaskInputFromFlags(input, given)),
    show: formatServiceName,
    notice: (service, { options }) =>
      formatServiceWaitingNotice(service) ?? (options['image'] === undefined ? null : formatSameTagNotice(service)),
  }),
  {
    ...defineCommand(updateService, {
      name: 'service scale',
      usage: 'service scale SERVICE=N',
      summary: 'change the number of replicas',
      ask: ({ name: given }) => {
        const [, name, replicas] = /^([^=]+)=(\d{1,9})$/.exec(given) ?? []
        if (name === undefined)
          throw new ClusterError('USAGE', 'write the service and its number of copies as SERVICE=N')
        return buildRequest(updateService, { name, replicas: Number(replicas) })
      },
      show: formatServiceName,
      notice: formatServiceWaitingNotice,
    }),
    options: {},
    help: [],
  },
  defineCommand(restartService, {
    name: 'service restart',
    summary: 'replace the replicas one by one; this also continues a stopped update',
    show: formatServiceName,
  }),
  defineCommand(rollBackService, {
    name: 'service rollback',
    summary: 'roll back to the version before the last update, one replica at a time',
    show: formatServiceName,
    notice: formatServiceWaitingNotice,
  }),
  defineCommand(forgetServiceVolume, {
    name: 'service forget-volume',
    summary: 'let a service start without the data in its volume on this node; no data is deleted',
    show: (forgotten) => forgotten.id,
  }),
  defineCommand(removeService, {
    name: 'service rm',
    summary: 'remove a service, stop its tasks and wipe their secrets; its volumes stay',
    show: (removed) => removed.id,
  }),
]
