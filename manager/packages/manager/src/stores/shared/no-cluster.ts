import { RaftLogError } from '@leastwise/raftlog/errors.ts'

export const noClusterError = (): RaftLogError =>
  new RaftLogError('LOG_MISSING', 'the database holds no cluster; check its address, or restore a backup')
