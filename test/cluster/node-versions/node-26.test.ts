import { testOnNode } from './on-node.ts'

const test = testOnNode(26)

test.run()
