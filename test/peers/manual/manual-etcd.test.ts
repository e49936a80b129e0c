// This guide has a file of its own, so that each merge check can run it.
import { RUN_IN_ORDER } from '../../docs/executed.ts'
import { describePages } from '../support/describe-pages.ts'

describePages(RUN_IN_ORDER, (page) => page === 'docs/guides/etcd.md')
