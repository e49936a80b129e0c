import { listOperatorCommands } from '../commands/commands.ts'
import { COMMAND_PROFILES } from '../profile.ts'

/** Returns the text of `leastwise-orchestrator help`, in the format of the first release. */
export const formatLegacyOrchestratorUsage = (): string =>
  [
    'leastwise-orchestrator: a small orchestrator made of the Leastwise packages',
    '',
    'processes (run until stopped)',
    '  manager --data DIR --listen HOST:PORT [--advertise HOST:PORT] [--operator-listen HOST:PORT]',
    '      [--anchor FILE [--accept-rolled-back-log EPOCH]]  a file elsewhere that remembers how far the log had come',
    '      [--ca-cert FILE --ca-key FILE]  found it on a root of your own, or an intermediate followed by its root',
    '      with several managers: --engine etcd --etcd https://HOST:PORT,... --etcd-ca FILE --etcd-cert FILE --etcd-key FILE',
    '      [--etcd-name NAME], and for all but the first: --join HOST:PORT,... [--token TOKEN | --token-file FILE]',
    '      [--accept-rolled-back-log EPOCH]  take what etcd holds, although this manager refused it and named that epoch',
    '      with the key of the root elsewhere: --external-ca https://HOST:PORT,... [--external-ca-root FILE, to found the cluster]',
    '      [--external-ca-server-root FILE] [--external-ca-client-cert FILE --external-ca-client-key FILE]',
    '      [--external-ca-auth-key-file FILE] [--external-ca-for-next-root]',
    '      with the key of the root in an HSM: --hsm-library FILE --hsm-token LABEL --hsm-key LABEL --hsm-pin-file FILE',
    '      with the key of the root in a file of this machine alone: --root-key-file FILE',
    '      [--issue-from intermediate]  sign for workers with an intermediate of its own; the key of the root may be elsewhere',
    '      [--spiffe-trust-domain DOMAIN]  nodes are workloads spiffe://DOMAIN/node/ID',
    '      [--dangerously-expose-manager-to-the-internet]',
    '  worker --data DIR --join HOST:PORT [--token TOKEN | --token-file FILE] [--secrets DIR]',
    '      [--serve HOST:PORT]  a service of its own for the other nodes, which says who asks and lets no evicted one in',
    '      [--share DIR]...  a directory that tasks may use although the worker is not root; they see the system beside it',
    '  restore FILE --data DIR [--digest HEX] [--engine etcd ...] < UNLOCK-KEY   makes a manager out of a backup, and ends',
    '      --digest  what backup printed; an older backup, or another one, is refused',
    '',
    'operator, to the manager whose data directory is --data DIR (or $LEASTWISE_DATA), or from afar with',
    '--manager HOST:PORT --identity FILE; --json prints for machines',
    '  operator request --identity FILE\n      make a key in a new file, and print the request for operator issue',
    // Some options are removed from each usage line to keep the line short. `COMMAND --help` shows all options.
    ...listOperatorCommands(COMMAND_PROFILES['leastwise-orchestrator']).map(
      ({ usage, summary }) =>
        `  ${usage.replaceAll(/ \[--(service SERVICE|secret-signal SIGNAL)\]| \[--key .* \[--stop-grace DURATION\]|\[,version=N\]| \[--template .*\](?= -- )|(?<=service \w+ .*) \[--secret .*\.\.\.\](?= \[OPTION)| \[--image NAME\|--handler NAME\]| \[--github-.*\](?= \[--claim)| \[--max-nodes .*/g, '')}\n      ${summary}`,
    ),
  ].join('\n')
