"""The Kubernetes objects and container logs from which `minik8s why` finds the cause of a problem.

The functions that find causes (`diagnosis_dispatch`) are pure. If one needs objects that have not been read, it raises
ObjectsNotFetchedYet, and `diagnosis_runner` repeats it with these objects. So only the necessary objects are read.
"""

import copy
import difflib
import re
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Self

import msgspec

from minik8s.api import documents
from minik8s.api.documents import Document, controller_of, labels_of, name_of, namespace_of, spec_of, status_of
from minik8s.api.encoding.decoding import model_decoder
from minik8s.api.kind import guess_plural
from minik8s.api.kinds import ALL
from minik8s.tools.why.answers.diagnosis import Diagnosis, EffectOnRequests, Level

Key = tuple[str, str, str]
"""(resource such as `deployments.apps`, namespace or "", name). The name is "" for all objects in the namespace."""

RESOURCES: Mapping[str, str] = {
    kind.name: f"{kind.plural}.{kind.group}" if kind.group else kind.plural for kind in reversed(ALL.values())
}
"""Kind → resource, for built-in kinds."""

_SEPARATOR = re.compile(r"[-._/:]")
_SIMILARITY_MIN = 0.8
_DEPENDENCIES_MAX = 20
_REPLICAS_MAX = 5
_LINE_LENGTH_MAX = 1000

INGRESS_CLASSES = "ingressclasses.networking.k8s.io"
LOGS = "pods/log"
"""The resource of documents with the `lines` that a container printed.

Their name is `POD/CONTAINER` for the end of its previous or only run. LOG_END is appended for its current run.
`caused` is the number of its last lines that came during a failed request of `minik8s why`.
"""
LOG_END = "/end"


class ObjectsNotFetchedYet(Exception):
    """A diagnosis needs objects that have not been read from the API server. `key` names them."""

    def __init__(self, key: Key) -> None:
        super().__init__(key)
        self.key = key


class ListForbidden(Exception):
    """The user may not list objects without which there is no answer. The argument is their resource."""


class ClusterObjects:
    """The objects and container logs of a cluster that have been read, by Key.

    The value None means that the user may not read them.
    """

    def __init__(self, objects: Mapping[Key, Sequence[Document] | None], *, is_complete: bool = False) -> None:
        self.may_quote_variables = True
        self._objects = objects
        self._is_complete = is_complete
        self._question: Callable[[Document, ClusterObjects], Diagnosis] | None = None
        self._answers: dict[Key, Diagnosis | None] = {}
        self._by_namespace: dict[str, dict[str, list[Document]]] = {}
        self._by_name: dict[Key, dict[str, list[Document]]] = {}
        self._indexes: dict[tuple[str, str, Callable[[Document], str]], dict[str, list[Document]]] = {}
        self._by_label: dict[Key, dict[tuple[str, str], list[Document]]] = {}
        self._models: dict[str, list[Any]] = {}

    def without_quoted_variables(self) -> Self:
        """Returns the same objects, for answers that name an environment variable without adding its value."""
        objects = copy.copy(self)
        objects.may_quote_variables = False
        return objects

    def with_question(self, question: Callable[[Document, ClusterObjects], Diagnosis], first: Document) -> Self:
        """Returns the same objects, on which `problem_of` asks this question. `first` is already being asked about."""
        objects = copy.copy(self)
        objects._question = question
        objects._answers = {key_of(first): None}
        return objects

    def is_asked_about(self, document: Document) -> bool:
        """Whether the user's question is about this object. Only that is checked for mistakes while it is ready."""
        return next(iter(self._answers), None) == key_of(document)

    def problem_of(self, document: Document) -> Diagnosis | None:
        """Returns the problem of an object on which another one depends, or a hint that can explain its failure.

        Returns None if it has none, and for an object whose answer waits for this one: pods can depend on each other.
        """
        key = key_of(document)
        if self._question and key not in self._answers and len(self._answers) < _DEPENDENCIES_MAX:
            self._answers[key] = None
            ports = repr(spec_of(document).get("ports"))  # A client asks about the ports of a Service that it uses.
            self._answers[key] = self.answer_once((key, ports), partial(self._question, document, self))
        answer = self._answers.get(key)
        if answer and answer.level is Level.UNKNOWN and answer.fix:
            return answer.as_hint()
        if answer and answer.level is Level.NOTE and answer.affects.effect is EffectOnRequests.FAILURE:
            return answer.with_level(Level.PROBLEM)  # What is intended for one object breaks another.
        if answer and (answer.is_problem or (answer.is_hint and answer.affects.effect is EffectOnRequests.FAILURE)):
            return answer
        return None

    @property
    def replicas_max(self) -> int:
        """How many ready pods of a workload or a Service are examined."""
        return _REPLICAS_MAX

    def answer_once(self, key: Hashable, question: Callable[[], Diagnosis]) -> Diagnosis:
        """Returns the answer to a question. For many questions, `SurveyedObjects` remembers it by its key."""
        return question()

    def list_objects(self, resource: str, namespace: str = "") -> Sequence[Document]:
        """Returns the objects of a resource, in one or all namespaces; none if the user may not read them."""
        return self._cached_list(resource, namespace) or ()

    def list_visible(self, resource: str, namespace: str) -> Sequence[Document]:
        """Returns the objects of all namespaces, or else those of this one, which the user may be able to list."""
        return self.list_objects(resource) or self.list_objects(resource, namespace)

    def list_or_raise(self, resource: str, namespace: str = "") -> Sequence[Document]:
        """Returns the objects of a resource, for conclusions from what is missing. Raises ListForbidden."""
        documents = self._cached_list(resource, namespace)
        if documents is None:
            raise ListForbidden(resource)
        return documents

    def list_owned(self, resource: str, owner: Document) -> Sequence[Document]:
        """Returns the objects of a resource whose controller is `owner`."""
        return self.list_by(_controller_uid, owner["metadata"].get("uid"), resource, namespace_of(owner))

    def list_by(self, read: Callable[[Document], str], value: str, resource: str, namespace: str) -> Sequence[Document]:
        """Returns the objects for which `read` returns this value. Only the first call with it reads all objects."""
        if (resource, namespace, read) not in self._indexes:
            index: dict[str, list[Document]] = {}
            for document in self.list_objects(resource, namespace):
                index.setdefault(read(document), []).append(document)
            self._indexes[resource, namespace, read] = index
        return self._indexes[resource, namespace, read].get(value, ())

    def list_labelled(self, labels: Mapping[str, str], resource: str, namespace: str) -> list[Document]:
        """Returns the objects that have all these labels, of which there is at least one."""
        if (list_key := (resource, namespace, "")) not in self._by_label:
            index: dict[tuple[str, str], list[Document]] = {}
            for document in self.list_objects(resource, namespace):
                for label in labels_of(document).items():
                    index.setdefault(label, []).append(document)
            self._by_label[list_key] = index
        candidates = min((self._by_label[list_key].get(label, []) for label in labels.items()), key=len)
        return [document for document in candidates if labels.items() <= labels_of(document).items()]

    def list_models[T](self, resource: str, model: type[T]) -> list[T]:
        """Returns the objects of all namespaces as typed models, which must not be changed."""
        if resource not in self._models:
            self._models[resource] = [to_model(document, model) for document in self.list_objects(resource)]
        return self._models[resource]

    def is_readable(self, resource: str, namespace: str = "") -> bool:
        """Whether the user may list the objects."""
        return self._cached_list(resource, namespace) is not None

    def get(self, resource: str, name: str, namespace: str = "") -> Document | None:
        """Returns an object; None if there is none, or if the user may not read it."""
        return next(iter(self._cached_object(resource, name, namespace) or ()), None)

    def is_missing(self, resource: str, name: str, namespace: str = "") -> bool:
        """Whether an object does not exist. False if the user may not read it."""
        documents = self._cached_object(resource, name, namespace)
        return documents is not None and not documents

    def container_log(self, pod: Document, container: str, part: str = "") -> list[str]:
        """Returns the last lines that a container printed before it last ended; none if they cannot be read.

        With LOG_END as `part`, returns the last lines of its current run.
        """
        log = self.get(LOGS, f"{name_of(pod)}/{container}{part}", namespace_of(pod)) or {}
        lines = (_shortened_line(line.rstrip()) for line in log.get("lines") or ())
        return [line for line in lines if line]

    def count_caused_lines(self, pod: Document, container: str) -> int:
        """Returns how many lines at the end of a container's current log came during a request that has failed."""
        log = self.get(LOGS, f"{name_of(pod)}/{container}{LOG_END}", namespace_of(pod)) or {}
        caused = log["lines"][-log["caused"] :] if log.get("caused") else ()
        return sum(bool(_shortened_line(line.rstrip())) for line in caused)

    def _cached_list(self, resource: str, namespace: str) -> Sequence[Document] | None:
        """A user who may not list all namespaces may still list one."""
        everywhere = (resource, "", "")
        here = (resource, namespace, "")
        documents = self._objects.get(everywhere)
        if documents is not None and namespace:
            if resource not in self._by_namespace:
                self._by_namespace[resource] = _grouped_by("namespace", documents)
            return self._by_namespace[resource].get(namespace, [])
        if here in self._objects:
            return self._objects[here]
        if self._is_complete:
            return None if everywhere in self._objects else ()
        self._fetch(here)
        return self._objects[here]

    def _cached_object(self, resource: str, name: str, namespace: str) -> Sequence[Document] | None:
        key = (resource, namespace, name)
        if key in self._objects:
            return self._objects[key]
        if self._is_complete or any(self._objects.get((resource, scope, "")) is not None for scope in ("", namespace)):
            if not (documents := self._cached_list(resource, namespace)):
                return documents
            if (list_key := (resource, namespace, "")) not in self._by_name:
                self._by_name[list_key] = _grouped_by("name", documents)
            return self._by_name[list_key].get(name, [])
        self._fetch(key)
        return self._objects[key]

    def _fetch(self, key: Key) -> None:
        raise ObjectsNotFetchedYet(key)


def _controller_uid(document: Document) -> str:
    return str((controller_of(document) or {}).get("uid", ""))


def _grouped_by(field: str, documents: Iterable[Document]) -> dict[str, list[Document]]:
    groups: dict[str, list[Document]] = {}
    for document in documents:
        groups.setdefault(document["metadata"].get(field, ""), []).append(document)
    return groups


def _shortened_line(line: str) -> str:
    """Cuts a long line between words. The first half of a Secret's value would not be recognized as one."""
    if len(line) <= _LINE_LENGTH_MAX:
        return line
    return line[: max(0, *(line.rfind(separator, 0, _LINE_LENGTH_MAX) for separator in ' ",'))]


def resource_of(document: Document) -> str:
    """Returns the resource of an object: `deployments.apps`."""
    group, slash, _ = document.get("apiVersion", "").partition("/")
    kind = ALL.get((document.get("apiVersion", ""), document["kind"]))
    plural = kind.plural if kind else guess_plural(document["kind"])
    return f"{plural}.{group}" if slash else plural


def key_of(document: Document) -> Key:
    """Returns the Key of an object."""
    return resource_of(document), namespace_of(document), name_of(document)


def cluster_objects_from_documents(documents: Iterable[Document]) -> ClusterObjects:
    """Returns the objects of a cluster that has no others."""
    objects: dict[Key, list[Document]] = {}
    for document in documents:
        objects.setdefault((resource_of(document), "", ""), []).append(document)
    return ClusterObjects(objects, is_complete=True)


def namespaced_name(document: Document) -> str:
    """Returns the name of an object after its namespace, if it has one: `shop/web`."""
    namespace = namespace_of(document)
    return f"{namespace}/{name_of(document)}" if namespace else name_of(document)


def display_name(document: Document) -> str:
    """Returns how answers call an object: `Deployment shop/web`."""
    return f"{document['kind']} {namespaced_name(document)}"


def owned_by(owner: Document, candidates: Iterable[Document]) -> list[Document]:
    """Returns the objects whose controller is `owner`."""
    uid = owner["metadata"].get("uid")
    return [document for document in candidates if (controller := controller_of(document)) and controller["uid"] == uid]


def owned_by_any(owners: Iterable[Document], candidates: Sequence[Document]) -> list[Document]:
    """Returns the objects of these controllers, in the order of the controllers."""
    return [document for owner in owners for document in owned_by(owner, candidates)]


def condition_or_empty(document: Document, type_: str) -> Document:
    """Returns a condition whose reason and message an answer may quote; {} if the object lacks it."""
    return documents.find_condition(document, type_) or {}


def container_statuses(pod: Document) -> list[Document]:
    """Returns the statuses of the init containers of a pod, and then those of its containers."""
    status = status_of(pod)
    return [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]


def similar_name(name: str, others: Iterable[str]) -> str:
    """Returns the only other name that differs from `name` by a typing error; "" if there is none, or several."""
    candidates = {other for other in others if other != name and _is_misspelling_of(name.lower(), other.lower())}
    return candidates.pop() if len(candidates) == 1 else ""


def _is_misspelling_of(name: str, other: str) -> bool:
    """Whether only the spelling of one word differs. Other numbers and words, as in `db-2` or `db-test`, are meant."""
    words = _SEPARATOR.split(name)
    other_words = _SEPARATOR.split(other)
    if len(words) != len(other_words) or re.findall(r"\d+", name) != re.findall(r"\d+", other):
        return False
    different = [pair for pair in zip(words, other_words, strict=True) if pair[0] != pair[1]]
    return len(different) <= 1 and all(
        sorted(word) == sorted(right) or difflib.SequenceMatcher(None, word, right).ratio() >= _SIMILARITY_MIN
        for word, right in different
    )


def is_spec_observed(document: Document) -> bool:
    """Whether the controller has seen the current spec of an object, so that the status describes it."""
    return bool(status_of(document).get("observedGeneration") == document["metadata"].get("generation"))


def object_names(documents: Iterable[Document]) -> list[str]:
    """Returns the names of objects."""
    return [name_of(document) for document in documents]


def to_model[T](document: Document, model: type[T]) -> T:
    """Returns an object as a typed model, for functions that components share."""
    read: Callable[[bytes], T] = model_decoder(model)
    return read(msgspec.json.encode(document))
