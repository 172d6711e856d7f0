"""The posterior of a hidden Markov chain along a line: its g.b, its course, and its depth."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from hyperspy_stereo.runtime.compiled import compiled, compiled_part
from hyperspy_stereo.simulation.contrast.row_propagation import VECTORISED

KERNEL_SIGMAS = 3.0  # beyond which a step is not followed
MIN_LOG_LIKELIHOOD = -60.0  # relative to the best state of a node, so that no product underflows


class Steps(NamedTuple):
    """How the state changes from each of n nodes to the next; depths are in levels of a grid."""

    rise: np.ndarray  # (n - 1, courses), the expected change of depth
    std: np.ndarray  # (n - 1, courses), its standard deviation; at least half a level
    courses: np.ndarray  # (courses,), how probable each is when it is drawn anew
    turn: np.ndarray  # (n - 1,), probability that the course is drawn anew
    jump: np.ndarray  # (n - 1,), probability that all is drawn anew: another dislocation begins


class Posterior(NamedTuple):
    """What follows for a chain from the evidence at all its nodes."""

    states: np.ndarray  # (n, orders, levels), probabilities
    jumps: np.ndarray  # (n - 1,), probability of a jump at each step


def log_evidence_of(log_likelihood: np.ndarray, steps: Steps) -> float:
    """Return the logarithm of the mean likelihood (n, orders, levels) over all chains."""
    likelihood, log_scale = _scaled(log_likelihood)
    return float(np.log(_forward(likelihood, steps)[1]).sum() + log_scale)


def posterior_of(log_likelihood: np.ndarray, steps: Steps) -> Posterior:
    """Run the forward-backward algorithm for a likelihood (n, orders, levels) at the nodes."""
    likelihood, _ = _scaled(log_likelihood)
    states, totals = _forward(likelihood, steps)
    jumps = _backward(likelihood, steps, states, totals)
    return Posterior(states.sum(axis=2), jumps)


def _scaled(log_likelihood: np.ndarray) -> tuple[np.ndarray, float]:
    peak = log_likelihood.max(axis=(1, 2), keepdims=True)
    return np.exp(np.maximum(log_likelihood - peak, MIN_LOG_LIKELIHOOD)), float(peak.sum())


def _forward(likelihood: np.ndarray, steps: Steps) -> tuple[np.ndarray, np.ndarray]:
    """Return the probabilities of the states given all nodes so far, and the divisor of each."""
    n_nodes, n_orders, n_levels = likelihood.shape
    states, totals = np.zeros((n_nodes, n_orders, len(steps.courses), n_levels)), np.zeros(n_nodes)
    buffers = np.empty(states.shape[1:]), np.empty(n_levels), np.ones(len(steps.courses))
    _run_forward(likelihood, *steps, buffers, states, totals)
    return states, totals


@compiled(nogil=True, _nrt=False, **VECTORISED)
def _run_forward(likelihood, rise, std, courses, turn, jump, buffers, states, totals):
    n_nodes, n_orders, n_levels = likelihood.shape
    turned, any_course, ones = buffers
    for node in range(n_nodes):
        state, anew = states[node], 1.0
        if node > 0:
            step, anew = node - 1, jump[node - 1]
            for order in range(n_orders):
                before = states[step, order]
                _weighted_sum(before, ones, any_course)
                for course in range(len(courses)):
                    drawn = turn[step] * courses[course]
                    for z in range(n_levels):
                        kept = (1 - turn[step]) * before[course, z]
                        turned[order, course, z] = (1 - anew) * (kept + drawn * any_course[z])
            _add_spread(turned, rise[step], std[step], state)
        total = 0.0
        for order in range(n_orders):
            for course in range(len(courses)):
                fresh = anew * courses[course] / (n_orders * n_levels)
                for z in range(n_levels):
                    value = (state[order, course, z] + fresh) * likelihood[node, order, z]
                    state[order, course, z] = value
                    total += value
        for order in range(n_orders):
            for course in range(len(courses)):
                for z in range(n_levels):
                    state[order, course, z] /= total
        totals[node] = total


def _backward(
    likelihood: np.ndarray, steps: Steps, states: np.ndarray, totals: np.ndarray
) -> np.ndarray:
    """Weight the `states` of `_forward` by the nodes that follow; return the jumps."""
    jumps = np.zeros(len(states) - 1)
    buffers = np.ones(states.shape[1:]), np.zeros(states.shape[1:]), np.empty(states.shape[-1])
    _run_backward(likelihood, -steps.rise, *steps[1:], buffers, states, totals, jumps)
    return jumps


@compiled(nogil=True, _nrt=False, **VECTORISED)
def _run_backward(likelihood, fall, std, courses, turn, jump, buffers, states, totals, jumps):
    n_nodes, n_orders, n_levels = likelihood.shape
    behind, moved, any_course = buffers
    for step in range(n_nodes - 2, -1, -1):
        for order in range(n_orders):
            for course in range(len(courses)):
                for z in range(n_levels):
                    behind[order, course, z] *= likelihood[step + 1, order, z] / totals[step + 1]
            _weighted_sum(behind[order], courses, any_course)
            for z in range(n_levels):
                jumps[step] += jump[step] * any_course[z] / (n_orders * n_levels)
        _add_spread(behind, fall[step], std[step], moved)
        for order in range(n_orders):
            _weighted_sum(moved[order], courses, any_course)
            for course in range(len(courses)):
                for z in range(n_levels):
                    value = (1 - turn[step]) * moved[order, course, z] + turn[step] * any_course[z]
                    behind[order, course, z] = (1 - jump[step]) * value + jumps[step]
                    states[step, order, course, z] *= behind[order, course, z]
                    moved[order, course, z] = 0


@compiled_part(_nrt=False, **VECTORISED)
def _weighted_sum(rows, weights, out):
    for z in range(len(out)):
        out[z] = 0
    for row in range(len(rows)):
        for z in range(len(out)):
            out[z] += weights[row] * rows[row, z]


@compiled_part(_nrt=False, **VECTORISED)
def _add_spread(values, rise, std, out):
    """Add values (orders, courses, levels), moved by the rise of each course and blurred."""
    n_orders, n_courses, n_levels = values.shape
    for course in range(n_courses):
        mean, sigma = rise[course], std[course]
        lowest = int(np.floor(mean - KERNEL_SIGMAS * sigma))
        for shift in range(lowest, int(np.ceil(mean + KERNEL_SIGMAS * sigma)) + 1):
            weight = np.exp(-0.5 * ((shift - mean) / sigma) ** 2) / (np.sqrt(2 * np.pi) * sigma)
            first, last = max(shift, 0), n_levels + min(shift, 0)
            for order in range(n_orders if first < last else 0):
                target = out[order, course, first:last]
                source = values[order, course, first - shift : last - shift]
                for z in range(last - first):
                    target[z] += weight * source[z]
