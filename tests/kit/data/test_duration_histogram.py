"""The histogram of durations, compared with that of prometheus_client."""

from prometheus_client import CollectorRegistry, Counter, Histogram

from minik8s.kit.data.duration_histogram import DurationHistogram


def samples(registry):
    every = (sample for family in registry.collect() for sample in family.samples)
    return sorted((each.name, sorted(each.labels.items()), each.value) for each in every if "created" not in each.name)


def test_duration_histogram_exports_the_same_samples_as_prometheus_client():
    ours, theirs, buckets_s = CollectorRegistry(), CollectorRegistry(), (0.005, 1, 2.5)
    durations = DurationHistogram("s", "", ["verb"], buckets_s=buckets_s, registry=ours, counter=("calls", ""))
    histogram = Histogram("s", "", ["verb"], buckets=buckets_s, registry=theirs)
    counter = Counter("calls", "", ["verb"], registry=theirs)
    for verb, duration_s in [("get", 0), ("get", 0.005), ("get", 1.5), ("list", 2.5), ("list", 60)]:
        durations.observe((verb,), duration_s)
        histogram.labels(verb).observe(duration_s)
        counter.labels(verb).inc()
    assert samples(ours) == samples(theirs)
