"""Pods of all access modes start, overlap and are killed on three machines that crash, shut down, return or vanish.

Each claim is compared with a disk or an NFS export: a file has its last synced state, or a state of a later write that was not synced.
A save whose pod is killed leaves the previous state.
The claims work concurrently, and a crash interrupts them. REMORA_PODS sets the number of pods, and REMORA_SEED the random choices."""
# Labels: differential
import collections
import concurrent.futures
import itertools
import os
import random
import time
import unittest

import remora
from csi import MANY_READERS, MANY_WRITERS, NEEDS, ONE_WRITER, capability, decode, pairs
from fleet import Program, fleet

PODS = int(os.environ.get("REMORA_PODS", "1000"))
SEED = int(os.environ.get("REMORA_SEED", random.randrange(1 << 32)))
ONE_POD = 6  # ReadWriteOncePod
CLASSES = [(ONE_WRITER, {}), (ONE_POD, {}), (MANY_WRITERS, {}), (MANY_WRITERS, {"shared": "true"}), (ONE_WRITER, {"shared": "false"}),
           (ONE_WRITER, {"commit": "manual"})]
NAMES = "a", "b", "c", "d"
STEPS_PER_ROUND = 4


class File:
    """The states that a file may have. A state is a result of `read` in pod_program.py."""

    def __init__(self):
        self.shown = {None}  # to the running writers
        self.durable = {None}  # to other machines, and after a crash
        self.creations = set()  # unsynced states that were written while the file may have been absent
        self.orphans = set()  # such states of dead pods, which can still appear while the name is free
        self.is_rewritten = False  # It is open, and neither an fsync nor an explicit commit has followed its truncation.
        self.is_abandoned = False  # Its writer was killed in that state, and its private mount still shows it.
        self.previous = set()  # the durable states before that truncation
        self.may_be_new = False  # One of them is its absence, even if a lock has since published it as an empty file.
        self.is_passed = False  # Its mount has finished another change since then.

    def attempt(self, states):
        if None in self.durable:
            self.creations |= states
        self.shown |= states
        self.durable |= states

    def sync(self):
        self.durable, self.creations = set(self.shown), set()
        self.is_rewritten = False

    def lose_writer(self):
        self.shown = set(self.durable)
        self.orphans |= self.creations
        self.is_rewritten = self.is_abandoned = False

    def set_aside(self):
        """A killed program's new file is published as it is if it has been passed (docs/reference/saves.md)."""
        published = self.shown if self.is_passed and self.may_be_new else set()
        self.shown, self.is_abandoned = self.previous | published, False
        self.sync()


def prefixes(number, blocks):
    return {()} | {((number, n),) for n in range(1, blocks + 1)}


class Pod:
    def __init__(self, machine, target):
        self.machine, self.target, self.run = machine, target, Program("--binary")
        self.open = None  # the name, number and blocks of a file that it has not closed
        self.has_lock = False
        self.changing = None  # the name in its current call


class Claim:
    def __init__(self, index, machines):
        self.name, self.machines, self.random = f"pvc-{index}", machines, random.Random(f"{SEED} {index}")
        self.mode, parameters = CLASSES[index]
        created = decode(machines[0].call("Controller/CreateVolume", {1: self.name, 2: {1: 1 << 30}, 3: capability(self.mode), 4: pairs(parameters)})[1][0])
        self.attributes = {decode(pair)[1][0].decode(): decode(pair)[2][0].decode() for pair in created[3]}
        self.is_manual = "commit" in parameters
        self.is_shared = not self.is_manual and parameters.get("shared") != "false"
        self.files = {name: File() for name in NAMES}
        self.pods, self.dead, self.history = [], [], []
        self.last_writer = None
        self.numbers, self.counts = itertools.count(1), collections.Counter()

    def call(self, pod, *call):
        self.note(pod, *call)
        return pod.run(*call)

    def note(self, pod, *words):
        self.history.append(f"{time.strftime('%T')} {pod.machine.name} {pod.target.split('/')[-5]} {words}")

    def commit_model(self, is_explicit):
        """A private mount commits. Unfinished files stay behind, and removals may wait for them."""
        unfinished = [file for file in self.files.values() if file.is_abandoned or (file.is_rewritten and not is_explicit)]
        for file in self.files.values():
            if file not in unfinished and not (unfinished and None in file.shown):
                file.sync()

    def set_aside_model(self):
        """The commit at a pod's end sets abandoned files aside, and undoes the removals that were waiting for them."""
        abandoned = [file for file in self.files.values() if file.is_abandoned]
        for file in self.files.values():
            if file in abandoned:
                file.set_aside()
            elif abandoned and None in file.shown:
                file.shown = set(file.durable)

    # Pods

    def places(self):
        """The machines on which the access mode allows another writer."""
        if len(self.pods) == (1 if self.mode == ONE_POD else 3):
            return []
        machines = [self.pods[0].machine] if self.pods and self.mode != MANY_WRITERS else self.machines
        return [machine for machine in machines if machine.is_up]

    def may_restart(self, pod):
        """A manual mount continues its changes, so nobody else may have written."""
        is_alone = self.dead == [pod] and self.last_writer is pod
        return pod.machine in self.places() and pod.changing is None and (is_alone or not self.is_manual)

    def add_pod(self, machine, target=None):
        self.pods.append(Pod(machine, target or machine.target()))
        self.counts["pods"] += 1
        return self.pods[-1]

    def mount(self, pod, mode):
        self.note(pod, "publish", mode)
        pod.run("enter", pod.machine.publish(pod.target, mode=mode, **self.attributes))
        assert pod.machine.is_up, "the pod may be beneath its mount point"

    def start(self, pod):
        self.last_writer = None if self.dead else pod
        self.mount(pod, self.mode)
        self.call(pod, "descend", "work")
        self.check(pod)

    def run_reader(self, pod):
        self.mount(pod, MANY_READERS)
        for name, file in self.files.items():
            self.compare(pod, f"work/{name}", file.durable)
        self.unpublish(pod, self.pods)

    def unpublish(self, pod, pods):
        self.note(pod, "unpublish")
        pod.run.kill()
        pod.machine.unpublish(pod.target)
        pods.remove(pod)

    def kill(self, pod):
        pod.changing = pod.open and pod.open[0]
        self.release_lock(pod)
        self.unpublish(pod, self.pods)
        if pod.open:
            self.abandon(pod)
        if not self.is_shared and not (self.is_manual and self.pods):
            self.commit_model(is_explicit=False)
            self.set_aside_model()

    def terminate(self, pod):
        if pod.open:
            self.finish(pod)
        self.kill(pod)

    def reap(self, pod):
        """The kubelet has returned. Its first call must succeed."""
        self.unpublish(pod, self.dead)

    def bury(self, machine):
        lost = [pod for pod in self.pods if pod.machine is machine]
        for pod in lost:
            self.note(pod, "dies")
            pod.run.kill()
            self.pods.remove(pod)
            self.dead.append(pod)
        for name, file in self.files.items() if lost and (self.is_shared or not self.pods) else ():
            if not self.is_open(name):
                file.lose_writer()

    # Files

    def is_open(self, name):
        return any(pod.open and pod.open[0] == name for pod in self.pods)

    def compare(self, pod, name, states):
        state = pod.run("read", name)
        self.counts["exact checks" if len(states) == 1 else "other checks"] += 1
        if state not in states:
            raise ValueError(f"{name} on {pod.machine.name} is {state}, and not one of {sorted(states, key=str)[:20]}")

    def check(self, pod):
        for name, file in self.files.items():
            self.compare(pod, name, file.shown)

    def complete(self, pod, states):
        file, pod.changing = self.files[pod.changing], None
        file.shown, file.is_rewritten, file.is_abandoned = states, False, False
        if self.is_shared:
            file.sync()

        for other in self.pods:
            if other.machine is pod.machine and other.open and self.files[other.open[0]] is not file:
                self.files[other.open[0]].is_passed = True

    def abandon(self, pod):
        """The kernel has closed the file of a killed pod, which must not replace the previous version."""
        file = self.files[pod.changing]
        was_held = file.is_rewritten
        self.complete(pod, {(pod.open[1:],)})
        if was_held and self.is_shared:
            file.set_aside()
        else:
            file.is_abandoned = was_held

    def release_lock(self, pod):
        """In a shared mount, that may publish the other files that are being saved on the machine."""
        if pod.has_lock and self.is_shared:
            for other in self.pods:
                if other is not pod and other.open and other.machine is pod.machine:
                    self.files[other.open[0]].previous |= {(other.open[1:],)}
        pod.has_lock = False

    def change(self, pod):
        name = pod.changing = self.random.choice([name for name in NAMES if not self.is_open(name)])
        file, number, blocks = self.files[name], next(self.numbers), self.random.choice([1, 2, 3, 5, 20, 40, 300])
        kind = self.random.choice(["rewrite", "replace", "append", "remove"] + ["begin"] * 6 * (pod.open is None))
        if any(other.changing == name for other in self.dead):
            kind = "replace"  # An interrupted commit can arrive late. As on NFS, it would mix with a concurrent write in place.
        if kind == "append":
            states, arguments = {(state or ()) + ((number, 1),) for state in file.shown}, [number]
            file.attempt({state or () for state in file.shown})
        elif kind == "remove":
            states, arguments = {None} | file.orphans, []
        else:
            states, arguments = {((number, blocks),)}, [number, blocks]
        if not file.is_abandoned:
            file.previous = set(file.durable)
            file.may_be_new = None in file.previous
        file.attempt(prefixes(number, blocks) if kind in ("rewrite", "begin") else states)
        if kind == "begin":
            file.is_rewritten, file.is_abandoned, file.is_passed = True, False, False
            pod.has_lock = self.random.random() < 0.1
            if pod.has_lock and self.is_shared:  # The lock publishes a new file as an empty one.
                file.previous = {state or () for state in file.previous}
            self.call(pod, kind, name, *arguments, pod.has_lock)
            pod.open, pod.changing = (name, number, blocks), None
        else:
            self.call(pod, kind, name, *arguments)
            self.complete(pod, states)

    def extend(self, pod):
        """The file is synced, and stays open."""
        name, number, blocks = pod.open
        pod.changing, pod.open = name, (name, number, blocks + 1)
        self.files[name].attempt({((number, blocks + 1),)})
        self.call(pod, "extend", number, blocks, blocks + 1)
        self.complete(pod, {((number, blocks + 1),)})

    def finish(self, pod):
        self.extend(pod)
        self.call(pod, "close")
        pod.open = None
        self.release_lock(pod)

    def sync(self, pod):
        """If the pod has a file open, its commit takes that one, but not those that other pods are saving."""
        self.call(pod, "sync")
        if self.is_shared or self.is_manual:
            return

        if pod.open:
            self.files[pod.open[0]].is_rewritten = False
        self.commit_model(is_explicit=pod.open is None)

    # Rounds

    def choose(self):
        """Returns an action and its pod."""
        draw, places = self.random.random(), self.places()
        returned = [pod for pod in self.dead if pod.machine.is_up]
        if returned and draw < 0.1 and self.may_restart(returned[0]):
            self.dead.remove(returned[0])  # The kubelet restarts it in place.
            return self.start, self.add_pod(returned[0].machine, returned[0].target)
        if returned and draw < 0.4:
            return self.reap, returned[0]
        if places and (not self.pods or draw > 0.85):
            return self.start, self.add_pod(self.random.choice(places))
        if 0.4 < draw < 0.46:
            return self.run_reader, self.add_pod(self.random.choice([machine for machine in self.machines if machine.is_up]))
        pod = self.random.choice(self.pods)
        return self.random.choice([self.change] * 8 + [self.check, self.sync, self.kill, self.terminate] + [self.extend, self.finish] * bool(pod.open)), pod

    def run_round(self):
        for _ in range(STEPS_PER_ROUND):
            action, pod = self.choose()
            try:
                action(pod)
            except AssertionError:
                if pod.machine.is_up:
                    raise
                return

    def prepare_shutdown(self, machine):
        """Its pods save their files on SIGTERM. The kubelet does not unpublish all of them in time."""
        for pod in [pod for pod in self.pods if pod.machine is machine]:
            if pod.open:
                self.finish(pod)
            if self.random.random() < 0.5:
                self.kill(pod)
            pod.run.kill()

    def drain(self):
        for pod in list(self.pods):
            self.terminate(pod)
        for pod in list(self.dead):
            self.reap(pod)
        for machine in self.machines:
            self.run_reader(self.add_pod(machine))


@NEEDS
class Fleet(unittest.TestCase):
    def setUp(self):
        self.claims, self.random, self.faults = [], random.Random(SEED), collections.Counter()
        self.addCleanup(lambda: [pod.run.kill() for claim in self.claims for pod in claim.pods])
        self.machines = self.enterContext(fleet(3, "--background-commit", "2"))
        self.claims = [Claim(i, self.machines) for i in range(len(CLASSES))]

    def in_all_claims(self, function, meanwhile=lambda: None):
        with concurrent.futures.ThreadPoolExecutor(len(self.claims)) as pool:
            futures = [pool.submit(function, claim) for claim in self.claims]
            meanwhile()
        for claim, future in zip(self.claims, futures):
            if future.exception() is not None:
                logs = [f"--- {machine.name}\n{machine.node.tail()}" for machine in self.machines]
                raise AssertionError("\n".join([f"seed {SEED}, {claim.attributes}", *claim.history[-60:], *logs])) from future.exception()

    def crash(self, machine):
        def crash_soon():
            time.sleep(self.random.random() * 0.4)
            machine.crash()

        self.in_all_claims(Claim.run_round, crash_soon)
        self.in_all_claims(lambda claim: claim.bury(machine))

    def shut_down(self, machine):
        self.in_all_claims(lambda claim: claim.prepare_shutdown(machine))
        machine.shut_down()
        for claim in self.claims:
            if not claim.is_shared and not claim.is_manual and any(pod.machine is machine for pod in claim.pods):
                claim.commit_model(is_explicit=False)  # The node has committed what the pods left.
            claim.bury(machine)

    def restart_node(self, machine):
        """The mounts are resumed. A slow restart could cost a pod its lock."""
        if not any(pod.has_lock and pod.machine is machine for claim in self.claims for pod in claim.pods):
            machine.node.kill()
            machine.start_node()

    def come_back(self, machine):
        self.in_all_claims(Claim.run_round, machine.boot)

    def vanish(self, machine):
        for claim in self.claims:
            claim.dead = [pod for pod in claim.dead if pod.machine is not machine]
        machine.replace()
        self.come_back(machine)

    def choose_fault(self, machine):
        if not machine.is_up:
            return self.random.choice([self.come_back] * 4 + [self.vanish])
        may_fail = sum(other.is_up for other in self.machines) > 1
        return self.random.choice([self.restart_node] + [self.crash, self.crash, self.crash, self.shut_down] * may_fail)

    @remora.full("it takes minutes, and its timing is random")
    def test_every_synced_file_survives(self):
        while sum(claim.counts["pods"] for claim in self.claims) < PODS:
            self.in_all_claims(Claim.run_round)
            machine = self.random.choice(self.machines)
            fault = self.choose_fault(machine)
            self.faults[fault.__name__] += 1
            fault(machine)
        for machine in self.machines:
            if not machine.is_up:
                machine.boot()
        self.in_all_claims(Claim.drain)
        for machine in self.machines:
            machine.wait_clean()
        self.faults["set aside"] = sum(node.tail(1 << 30).count("leftovers_set_aside") for node in self.machines[0].cluster.nodes)
        print(f"seed {SEED}: {dict(sum((claim.counts for claim in self.claims), self.faults))}")


if __name__ == "__main__":
    unittest.main()
