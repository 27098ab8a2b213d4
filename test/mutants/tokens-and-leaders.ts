// Planted bugs in the cluster's tokens and in leadership transfer.

import type { Mutant } from './mutant.ts'

const TOKENS = 'test/server/shardmaster/tokens.test.ts'

export const TOKEN_AND_LEADER_MUTANTS: readonly Mutant[] = [
  {
    name: 'old-copy-undoes-a-revocation',
    file: 'server/base/tokens.ts',
    find: 'own.revoked === undefined && revoked !== undefined',
    replace: '(own.revoked === undefined) !== (revoked === undefined)',
    by: { file: TOKENS, test: 'no old copy' },
  },
  {
    name: 'forgotten-token-returns',
    file: 'server/base/tokens.ts',
    find: 'created.at > known.forgottenUpTo',
    replace: 'true',
    by: { file: TOKENS, test: 'no old copy' },
  },
  {
    name: 'revoked-admin-counts-as-remaining',
    file: 'server/shardmaster/tokens.ts',
    find: 'withFileTokens(this.list().entries, action.fileAdmins)',
    replace: '[...this.list().entries, ...action.fileAdmins]',
    by: { file: TOKENS, test: 'the last admin' },
  },
  {
    name: 'transfer-ignores-its-target',
    file: 'server/paxos/hand-over.ts',
    find: 'to === self.replica ? 0 : delay',
    replace: 'delay',
    by: { file: 'test/server/paxos/election.test.ts', test: 'names its successor' },
  },
]
