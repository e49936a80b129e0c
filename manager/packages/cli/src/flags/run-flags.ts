import type { NodeOptions } from '@leastwise/agent'
import type { FlagDefinition } from './flag-table.ts'
import { workerFlags } from './process-flags.ts'

const AS_FOR_WORKERS = /^--(?:data|join|tunnel|token|rule|cluster|wait-for-directory|trust-source)\b/
const multiple = { multiple: true } as const

export const runFlags: readonly FlagDefinition<NodeOptions>[] = [
  [
    '--secret NAME|source=NAME,...',
    'a granted secret, as a file in $LEASTWISE_SECRETS_DIR; with target=FILE, uid=N, gid=N and mode=0400 as needed; may be repeated',
    multiple,
  ],
  [
    '--template FILE|source=FILE,...',
    'a file in which {{ FILE }} stands for a secret; with target=FILE and format=FORMAT as needed; may be repeated',
    multiple,
  ],
  [
    '--env NAME=VALUE',
    'a variable, in which /run/secrets/FILE is the path of a secret and {{ FILE }} is its value; may be repeated',
    multiple,
  ],
  ['--secret-signal SIGNAL', 'tells the program of new files, once it handles this signal'],
  ['--service NAME', 'a granted identity, for the SPIFFE Workload API at $SPIFFE_ENDPOINT_SOCKET'],
  ['--certificate FILE', 'a file with a certificate of that service and its key, which is renewed'],
  ['--jwt FILE=AUDIENCE', 'a file with a JWT of that service, which is renewed; may be repeated', multiple],
  ['--bundle FILE', 'a file with the CA certificates that verify services, which is renewed'],
  ['--identity-uid N', 'the owner of those files and of the socket'],
  ['--secrets DIR', 'a directory in memory in which the files appear; a new one in /dev/shm unless given'],
  ['--stop-grace DURATION', 'the time between SIGTERM and SIGKILL when the program is stopped; 10s unless given'],
  ...workerFlags.filter(([usage]) => AS_FOR_WORKERS.test(usage)),
  ['--jwt-file FILE', 'with --rule: the JWT, read again for each renewal'],
  ...workerFlags.filter(([usage]) => usage.startsWith('--jwt-command')),
  ['--wait-for-manager DURATION', 'wait that long for a manager that is not up yet', { option: 'waitForManagerMs' }],
  ['--leave-on-stop', 'at the end, remove this node from the cluster and delete its identity'],
  ['--reader-key-file FILE', 'open the sealed secrets of a zone; from trust reader add'],
]
