import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Node, NodeDescription, Task, TaskState } from '../../../../lib/domain/objects.ts';
import { BLANK_INGRESS } from '../../../../lib/ingress/ingress.ts';
import { createLoadRecorder } from '../../../../manager/dispatcher/core/load-recorder.ts';
import { decideUpdate } from '../../../../manager/orchestrator/rollout/update.ts';
import { replaceSpec } from '../../../../manager/rules/versions/service-revisions.ts';
import type { ServiceLoad } from '../../../../proto/messages.ts';
import { nodeDescription } from '../../../samples/node.ts';
import { apply, modelStore, newId, webOf } from '../model-store.ts';
import { node as plainNode, service, task } from '../objects.ts';
import { withImage } from './shop.ts';

const at = (seconds: number) => 100_000 + seconds * 1_000;
const first = service({ mode: { kind: 'replicated', replicas: 1 }, update: { monitorMs: 5_000 } });
const ingress = { ...BLANK_INGRESS, routes: [{ host: 'a.test', path: '', port: 80 }] };
const web = replaceSpec(first, { ...withImage(first.spec, 'web:2'), ingress });

function node(id: string, facts: Partial<NodeDescription> = {}): Node {
  return { ...plainNode(id), description: nodeDescription(id, { webServer: 'HAProxy 2.6', ...facts }) };
}

function running(nodeId: string, since: number): Task {
  const times = { createdAtMs: at(since), runningSinceMs: at(since) };
  return { ...task(`on-${nodeId}`, web, { slot: 1, nodeId }), ...times };
}

function ended(one: Task, state: TaskState, seconds: number): Task {
  return {
    ...one,
    desiredState: 'SHUTDOWN',
    status: { ...one.status, state },
    statusAppliedAtMs: at(seconds),
  };
}

function silent(id: string, since: number): Node {
  return { ...node(id), status: { state: 'disconnected', message: '', address: '', downSinceMs: at(since) } };
}

type Load = Omit<ServiceLoad, 'serviceId'>;

function failed(errors: number, oldErrors = 0): Load {
  const items = [
    { taskId: 'on-n1', requests: errors, errors },
    { taskId: 'old', requests: 10, errors: oldErrors },
  ];
  return { tasks: [], lastAnswers: { items } };
}

function counted(taskId: string, requests: number, errors: number): Load {
  return {
    countedForMs: 1_000,
    tasks: [{ taskId, requests: { requests, errors, open: 0, responseTimes: [] } }],
  };
}

function serviceAt(
  seconds: number,
  {
    tasks = [running('n1', 0)],
    nodes = [node('n1'), node('n2')],
    leadingSince = -50,
    stored = web,
    slowAt = -50,
    visited = [] as string[],
  },
  reports?: readonly (readonly [nodeId: string, seconds: number, load?: Load, ageMs?: number])[],
) {
  const store = modelStore([
    ...nodes,
    { ...stored, updateStatus: { state: 'updating', startedAtMs: at(0), message: '' } },
    ended(task('old', first, { slot: 1, nodeId: 'n1' }), 'SHUTDOWN', 0),
    ...tasks,
  ]);
  const recorder = createLoadRecorder();
  const [serviceId = ''] = recorder.services(store.view, at(0));
  for (const [nodeId, sampledAt, load = failed(0), ageMs = 0] of reports ?? []) {
    const services = [{ serviceId, ...load }];
    recorder.record(store.view, nodeId, { sampledAtMs: at(sampledAt), ageMs, services }, at(sampledAt));
  }
  const loads = reports && { loads: recorder.windows };
  const applied = {
    at: () => ({ behind: [], absent: [], refusals: [], unserved: [], slowAtMs: at(slowAt) }),
  };
  const context = {
    nowMs: at(seconds),
    newId,
    leadingSinceMs: at(leadingSince),
    applied,
    visitedNodes: () => visited,
    ...loads,
  };
  for (let pass = 0; pass < 2; pass++) apply(store, decideUpdate(store.view, context).changes);
  return webOf(store);
}

function stateAt(...situation: Parameters<typeof serviceAt>) {
  return serviceAt(...situation).updateStatus?.state;
}

describe('an update whose monitor time', () => {
  const crashed = [ended(running('n1', 0), 'FAILED', 8)];

  it('was not interrupted ends with it', () => {
    assert.equal(stateAt(5, { nodes: [node('n1'), silent('n2', -1)] }), 'completed');
    assert.equal(stateAt(8, { tasks: crashed }), 'completed');
  });

  for (const [event, swarm] of Object.entries({
    'an election': { leadingSince: 7 },
    'the absence of its node': { nodes: [{ ...node('n1'), reconnectedAtMs: at(7) }] },
  })) {
    it(`ended during ${event} waits for reports`, () => {
      assert.deepEqual([stateAt(7, swarm), stateAt(20, swarm)], ['updating', 'completed']);
    });

    it(`ended during ${event} fails by a crash that is reported late`, () => {
      assert.equal(stateAt(8, { ...swarm, tasks: crashed }), 'paused');
    });
  }

  it('saw the loss of another node waits for its visitors to return', () => {
    const nodes = [node('n1'), silent('n2', 3)];
    assert.deepEqual([stateAt(5, { nodes }), stateAt(20, { nodes })], ['updating', 'completed']);
  });

  it('passed on a silent node fails at its deadline', () => {
    const nodes = [silent('n1', 3), node('n2')];
    assert.deepEqual([stateAt(100, { nodes }), stateAt(700, { nodes })], ['updating', 'paused']);
    assert.equal(stateAt(700, { nodes, leadingSince: 699 }), 'updating');
  });

  it('passed on a lost node judges the replacement', () => {
    const [lost, next] = [ended(running('n1', 0), 'SHUTDOWN', 30), running('n2', 31)];
    assert.equal(stateAt(32, { tasks: [lost, next] }), 'updating');
    assert.equal(stateAt(33, { tasks: [lost, ended(next, 'FAILED', 33)] }), 'paused');
    assert.equal(stateAt(36, { tasks: [lost, next] }), 'completed');
  });
});

describe('an update of a site', () => {
  const from = (nodeId: string, ...times: number[]) => times.map((seconds) => [nodeId, seconds] as const);

  it('ends when each node has reported its requests', () => {
    assert.equal(stateAt(5, {}, [...from('n1', 4), ...from('n2', 4)]), 'completed');
  });

  it('waits for a node that has not', () => {
    assert.equal(stateAt(5, {}, from('n1', 4)), 'updating');
    assert.equal(stateAt(5, {}, [...from('n1', 4), ...from('n2', 2)]), 'updating');
  });

  it('waits for a node whose report is new, but took long to read', () => {
    assert.equal(stateAt(9, {}, [...from('n1', 9), ['n2', 9, failed(0), 8_000]]), 'updating');
    assert.equal(stateAt(14, {}, [...from('n1', 14), ['n2', 14, failed(0), 8_000]]), 'completed');
  });

  it('is watched for longer if a node got its routes late, but not for ever', () => {
    const stateWith = (seconds: number, slowAt: number) =>
      stateAt(seconds, { slowAt }, [...from('n1', seconds), ...from('n2', seconds)]);
    assert.deepEqual(
      [stateWith(13, 4), stateWith(14, 4), stateWith(60, 60), stateWith(70, 70)],
      ['updating', 'completed', 'updating', 'completed'],
    );
  });

  it('waits for the first reports to a new leader, however late they are', () => {
    assert.equal(stateAt(100, { leadingSince: 7 }, []), 'updating');
  });

  it('does not rely on the reports from before a stall of the leader', () => {
    assert.equal(stateAt(20, {}, [...from('n1', 1), ...from('n2', 1)]), 'updating');
    assert.equal(stateAt(21, {}, [...from('n1', 1), ...from('n2', 1.3), ...from('n1', 21)]), 'updating');
  });

  it('ends although its nodes report slowly, and never at the same time', () => {
    assert.equal(stateAt(11, {}, [...from('n1', 1), ...from('n2', 6), ...from('n1', 11)]), 'completed');
  });

  it('remembers the failures at a node whose next report is late', () => {
    assert.equal(stateAt(11, {}, [['n1', 6, failed(6)], ...from('n2', 11)]), 'updating');
  });

  it('remembers the failures at a node that is lost', () => {
    const nodes = [node('n1'), silent('n2', 7)];
    assert.equal(stateAt(20, { nodes }, [['n2', 6, failed(6)], ...from('n1', 20)]), 'updating');
  });

  const n2IsLost = { nodes: [node('n1'), silent('n2', -1)] };

  it('is not excused by the failures of the old version at a lost node', () => {
    const load = { ...failed(0, 10), tasks: counted('old', 10, 10).tasks };
    assert.equal(
      stateAt(6, n2IsLost, [
        ['n2', 1, load],
        ['n1', 6, failed(10)],
      ]),
      'paused',
    );
  });

  it('is saved by its earlier successes, unless they were at a lost node', () => {
    const atLost = ['n2', 1, counted('on-n1', 50, 0)] as const;
    const stateWith = (requests: number) =>
      stateAt(6, n2IsLost, [
        atLost,
        ['n1', 6, { ...failed(10), tasks: counted('on-n1', requests, 10).tasks }],
      ]);
    assert.deepEqual([stateWith(60), stateWith(10)], ['completed', 'paused']);
  });

  it('does not fail by a lost node at which both versions failed', () => {
    assert.equal(
      stateAt(6, n2IsLost, [
        ['n2', 1, failed(10, 10)],
        ['n1', 6],
      ]),
      'completed',
    );
  });

  it('remembers the failures at a node whose next report has no counts', () => {
    assert.equal(
      stateAt(7, {}, [
        ['n1', 6, failed(10)],
        ['n1', 7, { tasks: [] }],
        ['n2', 7],
      ]),
      'paused',
    );
  });

  it('is judged by the latest counts of a node of 0.4.0', () => {
    const stateAfter = (...loads: Load[]) =>
      stateAt(6, {}, [['n1', 6, { tasks: [] }], ...loads.map((load) => ['n2', 6, load] as const)]);
    assert.equal(stateAfter(counted('on-n1', 10, 10)), 'paused');
    assert.equal(stateAfter(counted('on-n1', 460, 460), counted('on-n1', 463, 460)), 'completed');
    assert.equal(stateAfter(counted('old', 50, 50), counted('on-n1', 50, 50)), 'completed');
    const oneByOne = Array.from({ length: 60 }, (_, errors) => counted('on-n1', 3 + errors, errors));
    assert.equal(stateAfter(...oneByOne), 'paused');
  });

  it('waits for a connected node, however long the others report', () => {
    assert.equal(stateAt(60, {}, from('n1', 1, 16, 17, 60)), 'updating');
    assert.equal(stateAt(60, {}, [...from('n1', 1, 16, 17, 60), ['n2', 60, failed(10)]]), 'paused');
  });

  for (const [state, other] of Object.entries({
    'is lost': silent('n2', -1),
    'has no HAProxy': plainNode('n2'),
  })) {
    it(`does not wait for a node that ${state}`, () => {
      assert.equal(stateAt(5, { nodes: [node('n1'), other] }, from('n1', 4)), 'completed');
    });
  }

  describe('whose requests have no answer', () => {
    const sent = (count: number, answered = 0, oldErrors = 0): Load => {
      const requests = { requests: 0, errors: 0, open: 0, responseTimes: [], sent: count, answered };
      return { ...failed(0, oldErrors), tasks: [{ taskId: 'on-n1', requests }] };
    };
    const stateAfter = (seconds: number, atFirst: Load, atLast = atFirst) =>
      stateAt(seconds, {}, [['n2', 2, atFirst], ['n2', seconds, atLast], ...from('n1', seconds)]);

    it('waits for a minute, and then fails', () => {
      const states = [5, 61, 62].map((seconds) => stateAfter(seconds, sent(10), sent(50)));
      assert.deepEqual(states, ['updating', 'updating', 'paused']);
    });

    it('is not saved by a single answer', () => {
      assert.deepEqual(
        [20, 62].map((seconds) => stateAfter(seconds, sent(100), sent(2_000, 1))),
        ['updating', 'paused'],
      );
    });

    it('is not saved by counts that fall or vanish', () => {
      const stateAfterReload = (load: Load) =>
        stateAt(30, {}, [
          ['n2', 1, sent(10, 10)],
          ['n2', 2, sent(50, 10)],
          ['n2', 30, load],
          ...from('n1', 30),
        ]);
      assert.deepEqual([sent(45, 5), failed(0)].map(stateAfterReload), ['updating', 'updating']);
    });

    it('counts that minute from the tenth', () => {
      assert.equal(stateAfter(70, sent(1), sent(10)), 'updating');
    });

    it('also if the first ones had one', () => {
      const stateWith = (seconds: number, count: number) =>
        stateAt(seconds, {}, [
          ['n2', 1, sent(30, 30)],
          ['n2', 2, sent(count, 30)],
          ['n2', seconds, sent(count, 30)],
          ...from('n1', seconds),
        ]);
      assert.deepEqual(
        [stateWith(5, 39), stateWith(5, 40), stateWith(62, 40)],
        ['completed', 'updating', 'paused'],
      );
    });

    it('at one node passes by the answers at another', () => {
      assert.equal(
        stateAt(62, {}, [
          ['n2', 2, sent(50)],
          ['n2', 62, sent(50)],
          ['n1', 62, sent(50, 50)],
        ]),
        'completed',
      );
    });

    it('at one node passes by a later answer at another', () => {
      const reports = [
        ['n2', 2, sent(50)],
        ['n1', 3, sent(9, 9)],
        ['n2', 9, sent(50)],
        ['n1', 9, sent(9, 9)],
      ] as const;
      assert.equal(stateAt(9, {}, reports), 'completed');
    });

    it('ends once they have one, as long polls do', () => {
      assert.equal(stateAfter(30, sent(50), sent(100, 50)), 'completed');
    });

    it('does not fail by a few', () => {
      assert.deepEqual([stateAfter(61, sent(9)), stateAfter(62, sent(9))], ['updating', 'completed']);
    });

    it('is excused by an old version that fails too', () => {
      assert.deepEqual(
        [5, 62].map((seconds) => stateAfter(seconds, sent(50, 0, 10))),
        ['completed', 'completed'],
      );
    });

    it('does not fail by those that were under way when their node was lost', () => {
      assert.equal(stateAt(70, n2IsLost, [['n2', 2, sent(50)], ...from('n1', 70)]), 'completed');
    });
  });

  describe('whose visitors came to a node that was lost meanwhile', () => {
    const leader: Node = { ...node('n1', { logFormat: 9 }), spec: { ...node('n1').spec, role: 'manager' } };
    const nodes = [leader, silent('n2', 3)];
    const visit = ['n2', 1, counted('old', 5, 0)] as const;

    it('waits for that node, whose HAProxy may still serve them, and fails at its deadline', () => {
      const { state, message } = serviceAt(100, { nodes }, [visit, ['n1', 100]]).updateStatus ?? {};
      assert.deepEqual(
        [state, message],
        ['updating', 'update in progress, the requests at node n2 are not known'],
      );
      assert.equal(stateAt(700, { nodes }, [visit, ['n1', 700]]), 'paused');
    });

    it('also before its first report, by the visitors that it had before the update', () => {
      assert.equal(stateAt(100, { nodes, visited: ['n2'] }, [['n1', 100]]), 'updating');
      const stored = serviceAt(0, { nodes: [leader, node('n2')], visited: ['n2'] }, []);
      assert.equal(stateAt(100, { nodes, stored, leadingSince: 4 }, [['n1', 100]]), 'updating');
      const earlier = [leader, silent('n2', -20)];
      assert.equal(serviceAt(0, { nodes: earlier, visited: ['n2'] }, []).visitedAtMs, undefined);
    });

    it('also if that node was the leader', () => {
      const stored = serviceAt(1, { nodes: [leader, node('n2')] }, [visit]);
      assert.equal(stateAt(100, { nodes, stored, leadingSince: 4 }, [['n1', 100]]), 'updating');
      assert.equal(stateAt(100, { nodes, leadingSince: 4 }, [['n1', 100]]), 'completed');
    });

    it('ends once any node has seen the new version work', () => {
      const requests = { requests: 0, errors: 0, open: 1, responseTimes: [], sent: 1, answered: 1 };
      const webSocket = { tasks: [{ taskId: 'on-n1', requests }] };
      const loads = [counted('on-n1', 1, 0), webSocket, counted('on-n1', 1, 1)];
      assert.deepEqual(
        loads.map((load) => stateAt(100, { nodes }, [visit, ['n1', 100, load]])),
        ['completed', 'completed', 'updating'],
      );
      assert.equal(
        stateAt(100, { nodes }, [visit, ['n2', 2, counted('on-n1', 1, 0)], ['n1', 100]]),
        'completed',
      );
    });

    it('remembers that it has worked when the leader is lost', () => {
      const stored = serviceAt(2, { nodes: [leader, node('n2')] }, [['n2', 2, counted('on-n1', 5, 0)]]);
      assert.equal(stateAt(100, { nodes, stored, leadingSince: 4 }, [['n1', 100]]), 'completed');
    });

    it('takes no proof from an old task that still runs there', () => {
      const stored = { ...web, spec: { ...web.spec, mode: { kind: 'global' } } } as const;
      const tasks = [{ ...running('n1', 0), slot: 0 }, task('stays', first, { slot: 0, nodeId: 'n2' })];
      const down = { ...silent('n2', 3), status: { ...silent('n2', 3).status, state: 'down' } } as const;
      const reports = [['n2', 1, counted('stays', 5, 0)], ...from('n1', 100)] as const;
      const { message } =
        serviceAt(100, { nodes: [leader, down], stored, tasks }, reports).updateStatus ?? {};
      assert.match(message ?? '', /at node n2 are not known/);
    });

    it('does not wait for one that this leader has never heard', () => {
      assert.equal(stateAt(100, { nodes }, [['n1', 100, counted('old', 5, 0)]]), 'completed');
    });

    it('ends once a login service has answered questions', () => {
      const lastAnswers = { items: [{ taskId: 'on-n1', requests: 10, errors: 0 }] };
      const load = { tasks: [], questions: { countedForMs: 1_000, tasks: [], lastAnswers } };
      assert.equal(stateAt(100, { nodes, visited: ['n2'] }, [['n1', 100, load]]), 'completed');
    });

    it('does not wait for one that had none', () => {
      const reports = [
        ['n2', 1],
        ['n1', 100, counted('old', 5, 0)],
      ] as const;
      assert.equal(stateAt(100, { nodes }, reports), 'completed');
    });
  });

  it('waits for a node whose access log misses requests, and fails at its deadline', () => {
    const ended = (sent: number, records: number): Load => {
      const requests = { requests: 0, errors: 0, open: 0, responseTimes: [], sent, answered: sent };
      return { records, tasks: [{ taskId: 'on-n1', requests }] };
    };
    const stateWith = (seconds: number, records: number) =>
      stateAt(seconds, {}, [
        ['n2', 1, ended(5, 7)],
        ['n2', 2, ended(20, 7)],
        ['n2', seconds, ended(20, records)],
        ...from('n1', seconds),
      ]);
    assert.deepEqual(
      [stateWith(5, 22), stateWith(5, 7), stateWith(700, 7)],
      ['completed', 'updating', 'paused'],
    );
    const stateAfter = (seconds: number, earlier: Load) =>
      stateAt(seconds, {}, [['n2', -1, earlier], ['n2', seconds, ended(20, 7)], ...from('n1', seconds)]);
    assert.equal(stateAfter(700, ended(19, 7)), 'updating', 'the record may be on its way');
    assert.equal(stateAfter(5, { records: 7, tasks: [] }), 'updating', 'the first requests of a task');
    const asked = (sent: number): Load => ({
      tasks: [],
      questions: { ...ended(sent, 7), countedForMs: 1_000, lastAnswers: { items: [] } },
    });
    assert.equal(stateAt(5, {}, [['n2', 1, asked(5)], ['n2', 5, asked(20)], ...from('n1', 5)]), 'updating');
  });

  it('that is a login service has to pass both its questions and the requests to its domains', () => {
    const stateWith = (own: Load, { tasks, lastAnswers = { items: [] } }: Load) => {
      const questions = { countedForMs: 1_000, tasks, lastAnswers };
      return stateAt(6, {}, [['n2', 6, { ...own, questions }], ...from('n1', 6)]);
    };
    const [good, bad] = [failed(0), failed(10)];
    const requests = { requests: 0, errors: 0, open: 20, responseTimes: [], sent: 20, answered: 0 };
    const hanging = { tasks: [{ taskId: 'on-n1', requests }] };
    assert.deepEqual(
      [stateWith(good, good), stateWith(bad, good), stateWith(good, bad), stateWith(good, hanging)],
      ['completed', 'paused', 'paused', 'updating'],
    );
  });

  it('waits for a node whose disk has failed', () => {
    const nodes = [node('n1'), node('n2', { diskFault: { kind: 'full', sinceMs: 0 } })];
    assert.equal(stateAt(5, { nodes }, from('n1', 4)), 'updating');
  });

  it('fails when a node has not reported for its deadline', () => {
    assert.equal(stateAt(700, {}, []), 'paused');
    assert.equal(stateAt(700, {}, from('n1', 1, 699)), 'paused');
    assert.equal(stateAt(700, {}, from('n1', 699)), 'updating');
  });
});
