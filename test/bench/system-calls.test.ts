import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { callsPerOperation } from '../../bench/system-calls.ts';

const calls = {
  epoll_pwait: 30,
  epoll_ctl: 0,
  recvfrom: 1,
  recvmsg: 20,
  recvmmsg: 4,
  sendto: 0,
  sendmsg: 8,
  sendmmsg: 2,
  read: 5,
  writev: 6,
  write: 1,
  futex: 3,
};
const output = [
  '90;;raw_syscalls:sys_enter;5000;100.00;;',
  ...Object.entries(calls).map(
    ([name, count]) => `${count};;syscalls:sys_enter_${name};5000;100.00;;`,
  ),
].join('\n');

describe('the count of system calls', () => {
  it('adds up related calls and divides them by the operations', () => {
    assert.deepEqual(callsPerOperation(output, 10), {
      'system calls': 9,
      epoll_pwait: 3,
      epoll_ctl: 0,
      'recv…': 2.5,
      'send…': 1,
      read: 0.5,
      'write…': 0.7,
      futex: 0.3,
    });
  });

  it('does not take an event that perf could not count for zero', () => {
    assert.throws(
      () => callsPerOperation(output.replace('90', '<not counted>'), 10),
      /did not count raw_syscalls:sys_enter/,
    );
  });
});
