import { testOnNode } from './on-node.ts'

const test = testOnNode(20)

test.run()
